//go:build e2e

package compat

import (
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/skein-mesh/skein/tests/process"
)

// TestNamesStay lists each kind of name in both versions. A name of the release must not be
// missing, unless [removedNames] has it. The example shows that the list works.
func TestNamesStay(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	for _, c := range []struct {
		kind, example string
		list          func(t *testing.T, programs string) []string
	}{
		{"commands", "skein keys api --scopes", func(t *testing.T, programs string) []string { return commands(t, programs) }},
		{"options", "skein-edge `--listen` | `SKEIN_LISTEN` | `listen`", options},
		{"metrics", "skein.site.dropped", instruments},
		{"values of the chart", ".autoscaling.enabled", chartValues},
		{"npm exports", "js resume", npmExports},
		{"routes", "router POST /v1/publish 400", func(t *testing.T, programs string) []string { return routes(t, programs, released) }},
	} {
		t.Run(c.kind, func(t *testing.T) {
			old, now := c.list(t, released), c.list(t, current(t))
			if !slices.Contains(old, c.example) {
				t.Fatalf("%q is not in %q", c.example, old)
			}
			for _, name := range missing(old, now) {
				if !slices.Contains(removedNames[c.kind], name) {
					t.Errorf("%s is gone", name)
				}
			}
			for _, name := range removedNames[c.kind] {
				if !slices.Contains(old, name) || slices.Contains(now, name) {
					t.Errorf("%s was not removed since the last release: delete it from removedNames", name)
				}
			}
		})
	}
}

func missing(old, now []string) []string {
	return slices.DeleteFunc(slices.Clone(old), func(name string) bool { return slices.Contains(now, name) })
}

// commands returns a command with its flags and subcommands, from the completion for shells.
func commands(t *testing.T, programs string, path ...string) []string {
	t.Helper()
	var names []string
	for _, begin := range []string{"-", ""} {
		for line := range strings.Lines(run(t, programs+"/skein", slices.Concat([]string{"__complete"}, path, []string{begin})...)) {
			word, _, described := strings.Cut(line, "\t")
			if !described || word == "help" {
				continue
			}
			longer := slices.Concat(path, []string{word})
			names = append(names, "skein "+strings.Join(longer, " "))
			if word[0] != '-' {
				names = append(names, commands(t, programs, longer...)...)
			}
		}
	}
	return names
}

// options returns the flags of each service with their variables and YAML keys, and the keys
// within lists such as namespaces. The reference describes a shared option only once.
func options(t *testing.T, programs string) []string {
	t.Helper()
	var names []string
	var service, list string
	described := map[string]string{}
	for line := range strings.SplitSeq(run(t, programs+"/skein", "config", "docs"), "\n") {
		switch words := strings.Fields(line); {
		case strings.HasPrefix(line, "## "):
			service = line[3:]
		case strings.HasPrefix(line, "| `--"):
			described[words[1]] = strings.Join(words[1:6], " ")
			names = append(names, service+" "+described[words[1]])
		case strings.HasPrefix(line, "As for "):
			_, flags, _ := strings.Cut(line, "): ")
			for flag := range strings.FieldsSeq(flags) {
				names = append(names, service+" "+described[strings.TrimRight(flag, ",.")])
			}
		case strings.HasPrefix(line, "Each element of "):
			list = words[3]
		case strings.HasPrefix(line, "| `"):
			names = append(names, list+" "+words[1])
		}
	}
	return names
}

// instruments reads the names of metrics and attributes from the sources, because a process
// exports many of them only after a fault.
func instruments(t *testing.T, programs string) []string {
	t.Helper()
	name := regexp.MustCompile(`(?:\(|attribute\.Key = )"(skein\.[a-z_.]+)"`)
	var names []string
	err := filepath.WalkDir(filepath.Dir(programs), func(path string, _ fs.DirEntry, err error) error {
		if filepath.Base(path) == "node_modules" {
			return fs.SkipDir
		}
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			for _, m := range name.FindAllStringSubmatch(read(t, path), -1) {
				names = append(names, m[1])
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func chartValues(t *testing.T, programs string) []string {
	t.Helper()
	return keys("", decode(t, programs+"/../deploy/helm/skein/values.yaml"))
}

func decode(t *testing.T, path string) map[string]any {
	t.Helper()
	var document map[string]any
	if err := yaml.Unmarshal([]byte(read(t, path)), &document); err != nil {
		t.Fatal(err)
	}
	return document
}

func keys(prefix string, value any) []string {
	names := []string{prefix}
	mapping, _ := value.(map[string]any)
	for key, inner := range mapping {
		names = append(names, keys(prefix+"."+key, inner)...)
	}
	return names
}

// npmExports imports each package by its name, and returns its exports with their methods.
func npmExports(t *testing.T, programs string) []string {
	t.Helper()
	var names []string
	for _, client := range []string{"js", "node"} {
		folder := programs + "/../clients/" + client
		if _, err := os.Stat(folder + "/node_modules"); err != nil && client == "node" {
			run(t, "npm", "ci", "--prefix", folder, "--no-audit", "--no-fund")
		}
		script := fmt.Sprintf(`for (const [name, value] of Object.entries(await import(%q))) {
			console.log(%[2]q, name)
			for (const method of Object.getOwnPropertyNames(value.prototype ?? {})) console.log(%[2]q, name, method)
		}`, decode(t, folder+"/package.json")["name"], client)
		names = append(names, strings.Split(run(t, "env", "-C", folder, "node", "--input-type=module", "-e", script), "\n")...)
	}
	return names
}

// routes requests each route of the release, and returns it with its status. The release is built
// without its two pages; tests/deploy opens them.
func routes(t *testing.T, programs, released string) []string {
	t.Helper()
	f := startFleet(t, programs, openAPI+openTopics, "--demo")
	defer f.stop(t)
	var names []string
	try := func(server, address, method string, paths ...string) {
		for _, path := range paths {
			status, _ := call(t, method, address+path, map[string]string{http.MethodPost: "not JSON"}[method])
			names = append(names, fmt.Sprint(server, " ", method, " ", path, " ", status))
		}
	}
	for path, methods := range decode(t, released+"/../services/router/httpapi/openapi.json")["paths"].(map[string]any) {
		for method := range methods.(map[string]any) {
			try("router", f.http[0], strings.ToUpper(method), path)
		}
	}
	try("router", f.http[0], http.MethodGet, "/openapi.json")
	try("edge", f.clients[0], http.MethodGet, "/demo.json", "/readyz", "/socket/websocket", "/socket/longpoll?vsn=2.0.0&token=old")
	try("dashboard", f.dashboard, http.MethodGet, "/", "/dashboard", "/dashboard/session.json", "/dashboard/socket/websocket")
	try("dashboard", f.dashboard, http.MethodPost, "/dashboard/login", "/dashboard/logout")
	for _, p := range f.processes {
		try(p.ID, p.Admin, http.MethodGet, "/healthz", "/readyz", "/metrics", "/debug/pprof/", "/drain")
	}
	return names
}

// TestFramesAndSeriesStay compares what a client receives, and then what Prometheus sees.
func TestFramesAndSeriesStay(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	old, now := startFleet(t, released, withHistory), startFleet(t, current(t), withHistory)
	if got, want := chat(t, now), chat(t, old); !slices.Equal(got, want) {
		t.Errorf("frames\n%q, want\n%q", got, want)
	}
	for _, f := range []*fleet{old, now} {
		call(t, http.MethodPost, f.http[0]+"/v1/publish", `{"topic":"room:1","event":"e"}`)
	}
	want := series(t, old)
	if len(want) < 50 || !slices.Contains(want, "rpc_server_call_duration_seconds_count rpc_method") {
		t.Fatalf("too few series: %q", want)
	}
	for i, line := range want {
		name, label, _ := strings.Cut(line, " ")
		if renamed := renamedLabels[label]; renamed != "" {
			want[i] = name + " " + renamed
		}
	}

	var gone []string
	defer func() { t.Logf("missing: %q", gone) }()
	process.Eventually(t, process.Patience, "all series of the release are exported", func() bool {
		gone = missing(want, series(t, now))
		return len(gone) == 0
	})
}

// series returns the type of each metric, and the names of its labels.
func series(t *testing.T, f *fleet) []string {
	t.Helper()
	label, public := regexp.MustCompile(`(\w+)="`), regexp.MustCompile(`^(# TYPE )?(skein|rpc_server)_`)
	var names []string
	for _, p := range f.processes {
		_, text := call(t, http.MethodGet, p.Admin+"/metrics", "")
		for line := range strings.Lines(text) {
			if !public.MatchString(line) {
				continue
			}
			if strings.HasPrefix(line, "#") {
				names = append(names, line)
			}
			name, labels, _ := strings.Cut(line, "{")
			for _, m := range label.FindAllStringSubmatch(labels, -1) {
				names = append(names, name+" "+m[1])
			}
		}
	}
	return names
}

// chat returns the frames that a client receives, sorted.
func chat(t *testing.T, f *fleet) []string {
	t.Helper()
	c := connect(t, f, "")
	frames := slices.Concat(
		exchange(t, c, `["1","1","room:1","phx_join",{}]`, 1),
		exchange(t, c, `["1","2","room:1","message",{"text": "héllo", "n": 1.0}]`, 2),
		exchange(t, c, `[null,"3","phoenix","heartbeat",{}]`, 1),
		exchange(t, c, `["9","4","room:2","message",{}]`, 1),
		exchange(t, c, `["1","5","room:1","phx_leave",{}]`, 2))
	slices.Sort(frames)
	return frames
}
