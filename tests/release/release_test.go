//go:build e2e

package release

import (
	"regexp"
	"strings"
	"testing"
)

const publish = `make publish TAG="v$VERSION"`

// TestRelease builds the files once, because that takes most of the time.
func TestRelease(t *testing.T) {
	r := newRehearsal(t)
	r.run(t, r.clone, `make release TARGETS='linux/amd64 images chart clients site'`)
	t.Run("a wrong release is refused", r.refusals)
	t.Run("a second run completes a failed one", r.resumes)
	if t.Failed() {
		return
	}
	t.Run("gh uploads the same files", r.uploads)
	t.Run("a published release never changes", r.final)
	t.Run("the release has all files and its notes", r.complete)
	t.Run("the chart, the clients and the site are reproducible", r.reproducible)
	t.Run("archive", r.archive)
	t.Run("Debian package", r.debian)
	t.Run("images", r.images)
	t.Run("chart", r.chart)
	t.Run("clients", r.clients)
	t.Run("site", r.site)
	t.Run("earlier releases get their tags", r.earlier)
}

// refusals runs before the registry, so a push would fail with another error.
func (r *rehearsal) refusals(t *testing.T) {
	const retag = `; git commit -qam change --allow-empty; git tag -f "v$VERSION"; `
	commit := r.run(t, r.clone, "git rev-parse HEAD")
	for _, c := range []struct{ script, want string }{
		{"make publish TAG=v99.0.0", "does not match pkg/version/VERSION"},
		{publish + " REGISTRY=", "REGISTRY is empty"},
		{publish + " TO=", "set either GITHUB"},
		{publish + ` REGISTRY="$REGISTRY/other"`, "was not built from this commit for this registry"},
		{publish + ` REGISTRY="$REGISTRY/Other"`, "/skein/other"},
		{"git commit -qm later --allow-empty; " + publish, "does not have the tag"},
		{"echo >>README.md; " + publish, "the checkout differs"},
		{"true" + retag + publish, "was not built from this commit"},
		{"sed -i s/2030-01-02/unreleased/ CHANGELOG.md" + retag + publish, "a release needs"},
		{"sed -i '1a ## 99.0.0 (2030-01-03)' CHANGELOG.md" + retag + publish, "a release needs"},
		{"sed -i /2030-01-02/q CHANGELOG.md" + retag + publish, "has no text"},
		{"echo '## 99.0.0' >>CHANGELOG.md" + retag + publish, "does not follow the release 99.0.0"},
		{`echo "## $VERSION" >>CHANGELOG.md` + retag + publish, "does not follow"},
		{"sed -i 's/^version: .*/version: 0.0.1/' clients/dart/pubspec.yaml" + retag + publish, "run make gen"},
		{"echo 1.0 >pkg/version/VERSION; git commit -qam number; .ci/tag", "use a number such as"},
		{"echo 2.0.0 >pkg/version/VERSION; git commit -qam number; .ci/tag", "does not end with /v2"},
		{"sed -i s/2030-01-02/unreleased/ CHANGELOG.md; git commit -qam date; .ci/tag --dry-run", "a release needs"},
		{"sed -i s/2030-01-02/2030-31-01/ CHANGELOG.md; git commit -qam date; .ci/tag --dry-run", "a release needs"},
		{"sed -i '1a ## 0.0.1' clients/dart/CHANGELOG.md; git commit -qam dart; .ci/tag", "clients/dart/CHANGELOG.md"},
		{"git commit -qm later --allow-empty; .ci/tag --dry-run", "an earlier commit has the tag"},
		{"sed -i '/2030-01-02/a [a](docs/missing.md)' CHANGELOG.md" + retag + publish, "dead link"},
		{"trap 'truncate -s -1 dist/*.jar' EXIT; truncate -s +1 dist/*.jar; " + publish, "has changed since it was built"},
		{"make release TARGETS=linux", "unknown target"},
		{`make release REGISTRY="http://$REGISTRY"`, "use a host and a path"},
	} {
		r.fails(t, c.script, c.want)
		r.run(t, r.clone, `git reset -q --hard "$1"; git tag -f "v$VERSION"; [ ! -e "$TO" ]`, commit)
	}
}

func (r *rehearsal) resumes(t *testing.T) {
	r.fails(t, publish, "connection refused")
	r.run(t, r.clone, `[ ! -e "$TO" ]`)

	r.await(t, r.registry, `"$ROOT/.ci/tool" crane --insecure catalog "${REGISTRY%/*}"`)
	r.fails(t, `touch "$TO"; LC_ALL=C `+publish, "Not a directory")
	const digest = `.ci/tool crane --insecure digest "$REGISTRY/skein:$VERSION"`
	first := r.run(t, r.clone, digest)

	r.run(t, r.clone, `rm "$TO"; mkdir -p "$TO/.v$VERSION.draft/leftover"; `+publish)
	if second := r.run(t, r.clone, digest); second != first {
		t.Errorf("the image was %s, and is now %s", first, second)
	}
}

func (r *rehearsal) final(t *testing.T) {
	if out := r.run(t, r.clone, publish); !strings.Contains(out, "already published") || strings.Contains(out, "push") {
		t.Errorf("a repeated run printed:\n%s", out)
	}
	r.fails(t, `sed -i /jar$/d dist/SHA256SUMS; `+publish, "is published with other files")
}

func (r *rehearsal) complete(t *testing.T) {
	const want = `NOTES.md SHA256SUMS provenance.json skein-V-amd64.deb skein-V-linux-amd64-image.tar skein-V-linux-amd64.tar.gz skein-V.tgz
		skein-client-V.jar skein-dart-client-V.tar.gz skein-edge-V-linux-amd64-image.tar skein-go-client-V.tar.gz skein-mesh-client-V.tgz
		skein-mesh-server-V.tgz skein-presence-V-linux-amd64-image.tar skein-router-V-linux-amd64-image.tar
		skein-site-V.tar.gz skein_mesh-V-py3-none-any.whl`
	got := r.run(t, r.published, "sha256sum --check --quiet SHA256SUMS; LC_ALL=C ls -A")
	if strings.ReplaceAll(got, r.version, "V") != strings.Join(strings.Fields(want), "\n") {
		t.Errorf("the release has:\n%s", got)
	}
	_, section, _ := strings.Cut(strings.Split(read(t, r.clone, "CHANGELOG.md"), "\n## ")[1], "\n")
	if notes := read(t, r.published, "NOTES.md"); link.ReplaceAllString(notes, "") != link.ReplaceAllString(section+"\n", "") {
		t.Errorf("the notes are not the first section of the changelog:\n%s", notes)
	}
	r.checkLinks(t, r.published)
}

// tests/deploy and tests/compose build the other files twice.
func (r *rehearsal) reproducible(t *testing.T) {
	r.run(t, r.clone, `.ci/release "$1" chart clients site; cd "$1"; for file in skein*; do cmp "$file" "$FILES/$file"; done`, t.TempDir())
}

func (r *rehearsal) earlier(t *testing.T) {
	origin := t.TempDir()
	r.run(t, r.clone, `git clone -q --bare . "$1"; git remote set-url origin "$1"`+"\n"+manual(t, "git tag v0.15.0"), origin)

	changelog := read(t, r.clone, "CHANGELOG.md")
	headings := regexp.MustCompile(`(?m)^## (\S+) \(.*, commit (\w+)\)$`).FindAllStringSubmatch(changelog, -1)
	if len(headings) == 0 {
		t.Fatal("no heading of the changelog names a commit")
	}
	for _, heading := range headings {
		tag, commit := "v"+heading[1], heading[2]
		if got := r.run(t, origin, `git rev-parse "$1"`, tag); !strings.HasPrefix(got, commit) {
			t.Errorf("the tag %s names %s, want %s", tag, got, commit)
		}
	}
}
