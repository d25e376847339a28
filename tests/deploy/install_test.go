//go:build e2e

package deploy

import (
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

const module = "github.com/skein-mesh/skein"

// TestGoInstall installs the latest commit as users do, with this clone in place of GitHub.
func TestGoInstall(t *testing.T) {
	t.Parallel()
	programs := t.TempDir()
	install := exec.CommandContext(t.Context(), "go", "install", "-modcacherw", module+"/cmd/...@"+printed(t, "git", "rev-parse", "HEAD"))
	install.Dir = programs
	install.Env = append(install.Environ(), "GOBIN="+programs, "GOMODCACHE="+t.TempDir(), "GONOPROXY="+module, "GOSUMDB=off",
		"GOPROXY=file://"+printed(t, "go", "env", "GOMODCACHE")+"/cache/download,"+printed(t, "go", "env", "GOPROXY"),
		"GIT_ALLOW_PROTOCOL=file", "GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://"+process.Root()+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+module)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	version := versionWithCommit(t)
	if printed(t, "git", "tag", "--points-at", "HEAD", "v"+number(t)) != "" { // Go then records only the tag
		version = number(t)
	}
	reportsVersion(t, programs, version)
	servesPages(t, filepath.Join(programs, "skein"))
}

// TestGoClientInheritsNoDependencyOfTheServices follows the manual in a new module.
func TestGoClientInheritsNoDependencyOfTheServices(t *testing.T) {
	t.Parallel()
	projects := t.TempDir()
	if err := os.Symlink(process.Root(), filepath.Join(projects, "skein")); err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(read(t, filepath.Join(root, "docs/install.md")), "## Go client")
	_, section, _ = strings.Cut(section, "```sh\n")
	commands, _, _ := strings.Cut(section, "```")
	modules := printed(t, "sh", "-ec", `mkdir "$0/my app" && cd "$0/my app" && go mod init app
		echo 'package main; import "`+module+`/client"; var _ client.Client; func main() {}' >main.go
		{ `+commands+commands+` } >&2
		go -C third_party/skein build ./client/... && test -f third_party/skein/client/skeintest/parent_other.go || exit
		go mod tidy && go build && cat go.mod third_party/skein/go.mod && go mod graph | grep ^`+module, projects)
	if !strings.Contains(modules, "google.golang.org/grpc") || regexp.MustCompile(`k8s\.io|envoyproxy|hashicorp|gofiber|jackc|fasthttp`).MatchString(modules) {
		t.Errorf("the backend requires:\n%s", modules)
	}
}

// TestGoClientFromAGitURL follows the manual in a new module, with the latest commit on a local git server.
func TestGoClientFromAGitURL(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	printed(t, "sh", "-ec", `git clone --quiet --bare --shared . "$0"
		git -C "$0" update-ref refs/heads/main "$(git rev-parse HEAD)"`, filepath.Join(folder, "skein"))
	server := httptest.NewServer(&cgi.Handler{
		Path: filepath.Join(printed(t, "git", "--exec-path"), "git-http-backend"),
		Env:  []string{"GIT_PROJECT_ROOT=" + folder, "GIT_HTTP_EXPORT_ALL=1"},
	})
	defer server.Close()
	commands := regexp.MustCompile("git config [^`]*").FindString(read(t, filepath.Join(root, "docs/install.md")))
	required := printed(t, "sh", "-ec", `export GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
		export GOMODCACHE="$0/modules" GOFLAGS="$GOFLAGS -modcacherw" GOSUMDB=off
		export GIT_CONFIG_GLOBAL="$0/gitconfig" GIT_ALLOW_PROTOCOL=http
		mkdir "$0/app" && cd "$0/app" && go mod init app
		echo 'package main; import "`+module+`/client"; var _ client.Client; func main() {}' >main.go
		`+strings.ReplaceAll(commands, "https://git.example", server.URL)+`
		go build && cat go.mod`, folder)
	if !strings.Contains(required, module+" v") {
		t.Errorf("go.mod does not require the client:\n%s", required)
	}
}

// number returns the number of the release.
func number(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(read(t, filepath.Join(root, "pkg/version/VERSION")))
}

func versionWithCommit(t *testing.T) string {
	t.Helper()
	return number(t) + "+" + printed(t, "git", "rev-parse", "HEAD")[:8]
}

// reportsVersion checks that the programs in a folder report a version.
func reportsVersion(t *testing.T, folder, version string) {
	t.Helper()
	for _, program := range []string{"skein", "skein-edge", "skein-router", "skein-presence"} {
		if got := printed(t, "sh", "-c", `"$0" --version 2>&1`, filepath.Join(folder, program)); !strings.HasPrefix(got, program+" "+version) {
			t.Errorf("got %q, want %s %s", got, program, version)
		}
	}
}

// The context of the image lists folders, and the compiler needs all that the programs import.
func TestImageContextHasAllSources(t *testing.T) {
	t.Parallel()
	listed := read(t, filepath.Join(root, "deploy/docker/Dockerfile.dockerignore"))
	for name := range strings.FieldsSeq(printed(t, "go", "list", "-deps", "./cmd/...")) {
		path, own := strings.CutPrefix(name, module+"/")
		folder, _, _ := strings.Cut(path, "/")
		if path == "deploy" { // the context has only its source, and the files that it embeds
			folder = "deploy/deploy.go"
		}
		if own && !strings.Contains(listed, "\n!"+folder+"\n") {
			t.Errorf("Dockerfile.dockerignore excludes %s", path)
		}
	}
}

// unpacked uses the archive of a release.
func unpacked(t *testing.T, dist string) {
	t.Helper()
	folder := t.TempDir()
	printed(t, "tar", "-xzf", filepath.Join(dist, "skein-"+number(t)+"-linux-amd64.tar.gz"), "-C", folder, "--strip-components=1")
	reportsVersion(t, folder, versionWithCommit(t))
	documented(t, folder, folder)
	servesPages(t, filepath.Join(folder, "skein"))
}

func documented(t *testing.T, manual, protos string) {
	t.Helper()
	// Packing changes the targets of links, which tests/release checks.
	targets := regexp.MustCompile(`\]\([^)]*\)`)
	text := func(folder, name string) string {
		return targets.ReplaceAllString(read(t, filepath.Join(folder, name)), "]")
	}
	for name, folder := range map[string]string{"README.md": manual, "docs/backends.md": manual, "proto/skein/handler/v1/handler.proto": protos} {
		if text(folder, name) != text(root, name) {
			t.Errorf("%s differs from its source", name)
		}
	}
}

// servesPages runs skein dev outside of the checkout, and uses its pages in a browser.
func servesPages(t *testing.T, skein string) {
	t.Helper()
	address := process.Addresses(t, 1)[0]
	dev := process.New(t, "dev", skein, address, "dev", "--listen", address).In(t.TempDir())
	dev.Start(t)
	printed(t, "node", "tests/phoenixjs/web/first-visit.mjs", "http://"+address)
	dev.Stop(t)
}

// printed runs a program in the root of the repository, and returns its output.
func printed(t *testing.T, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Stderr = root, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s%s", name, args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}
