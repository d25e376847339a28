//go:build e2e

package release

import (
	"encoding/json"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// npmInstall takes the dependencies from the checkout, whose lock files fix their versions.
// npm would ask the registry about peers.
const npmInstall = `cp -r "$ROOT/clients/node/node_modules" "$DATA"/*.mjs .
	cp -r "$ROOT"/tests/phoenixjs/node_modules/{phoenix,ws} node_modules
	echo '{"dependencies": {"phoenix": "*", "ws": "*"}}' >package.json
	npm install --offline --legacy-peer-deps --no-audit --cache "$PWD/cache" `

// dartInstall gets the package from $source.
const dartInstall = `
	echo "{name: app, environment: {sdk: ^3.10.0}, dependencies: {skein_client: $source}}" >pubspec.yaml
	cp "$DATA/send.dart" .
	"$ROOT/.ci/tool" dart --suppress-analytics pub get
	"$ROOT/.ci/tool" dart --suppress-analytics compile kernel send.dart`

// pipInstall takes httpx and the build backend from the pinned Python.
const pipInstall = `"$ROOT/.ci/tool" python-web -m pip install --no-index --no-deps --no-build-isolation --target . `

const (
	pythonSend    = `"$ROOT/.ci/tool" python-web - "$3" <"$DATA/publish.py"`
	pythonLicence = `; ln -s skein_mesh-*.dist-info info`
)

// applications install a client in an empty folder, and send to the mount $1, the router $2 or the HTTP API $3.
var applications = []struct {
	name, install, send string
	licence             string // its path in the folder
	documented          bool   // whether the licence has pages beside it
}{
	{
		name: "JavaScript", install: npmInstall + `"$FILES/skein-mesh-client-$VERSION.tgz"`, send: `node send.mjs "$1"`,
		licence: "node_modules/@skein-mesh/client/LICENSE", documented: true,
	},
	{
		name: "JavaScript from git", install: npmInstall + `--allow-git=root "git+file://$CLONE#v$VERSION"`, send: `node send.mjs "$1"`,
		licence: "node_modules/@skein-mesh/client/LICENSE",
	},
	{
		name: "Node", install: npmInstall + `"$FILES/skein-mesh-server-$VERSION.tgz"`, send: `node publish.mjs "$2"`,
		licence: "node_modules/@skein-mesh/server/LICENSE", documented: true,
	},
	{
		name:    "Dart",
		install: `tar -xzf "$FILES/skein-dart-client-$VERSION.tar.gz"; mv skein-* client; source="{path: client}"` + dartInstall,
		send:    `"$ROOT/.ci/tool" dart send.dill "$1"`, licence: "client/LICENSE", documented: true,
	},
	{
		name:    "Dart from git",
		install: `source="{git: {url: 'file://$CLONE', path: clients/dart, ref: v$VERSION}}"` + dartInstall + `; ln -s "$PUB_CACHE"/git/skein-* git`,
		send:    `"$ROOT/.ci/tool" dart send.dill "$1"`, licence: "git/clients/dart/LICENSE",
	},
	{
		name: "Python", install: pipInstall + `"$FILES/skein_mesh-$VERSION-py3-none-any.whl"` + pythonLicence,
		send: pythonSend, licence: "info/licenses/LICENSE",
	},
	{
		name:    "Python from git",
		install: pipInstall + `"git+file://$CLONE@v$VERSION#subdirectory=clients/python"` + pythonLicence,
		send:    pythonSend, licence: "info/licenses/LICENSE",
	},
	{
		name: "Kotlin",
		install: `jar=$FILES/skein-client-$VERSION.jar
			"$ROOT/.ci/tool" jar --extract --file "$jar" META-INF
			echo "$jar:$("$ROOT/.ci/kotlin" libraries)" >classpath
			"$ROOT/.ci/tool" kotlinc -J-XX:TieredStopAtLevel=1 -cp "$(<classpath)" -d "$PWD" "$DATA/Send.kt"`,
		send: `"$ROOT/.ci/tool" java -cp ".:$(<classpath)" SendKt "$1"`, licence: "META-INF/skein-client-LICENSE",
	},
	{
		name: "Go",
		install: `tar -xzf "$FILES/skein-go-client-$VERSION.tar.gz"; mv skein-* client; cp "$DATA/publish.go" .
			go mod init app; go mod edit -replace github.com/skein-mesh/skein=./client; go mod tidy; go build`,
		send: `./app "$2"`, licence: "client/LICENSE",
	},
}

func (r *rehearsal) clients(t *testing.T) {
	home := t.TempDir()
	r.run(t, home, unpackArchive)
	a := process.Addresses(t, 4)
	edge, router := a[0], a[1]
	process.New(t, "dev", filepath.Join(home, "skein"), edge, "dev", "--listen", edge, "--grpc", router, "--http", a[2], "--presence-grpc", a[3]).In(home).Start(t)
	for _, app := range applications {
		t.Run(app.name, func(t *testing.T) {
			dir := t.TempDir()
			r.run(t, dir, app.install)
			r.run(t, dir, `cmp "$1" "$ROOT/LICENSE"`, app.licence)
			if app.documented {
				r.checkLinks(t, filepath.Join(dir, filepath.Dir(app.licence)))
			}
			receives(t, edge, func() { r.run(t, dir, "timeout 5m "+app.send, "ws://"+edge+"/socket", router, "http://"+a[2]) })
		})
	}
}

// npm reads the package.json of the root for a git URL.
func TestGitPackageHasTheDependenciesAndEntriesOfTheClient(t *testing.T) {
	type manifest struct {
		Name, Version                                                 string
		Dependencies, PeerDependencies, PeerDependenciesMeta, Exports map[string]any
	}
	load := func(folder string) manifest {
		var m manifest
		if err := json.Unmarshal([]byte(read(t, process.Root(), folder, "package.json")), &m); err != nil {
			t.Fatal(err)
		}
		for entry := range m.Exports {
			m.Exports[entry] = nil // the paths differ
		}
		return m
	}
	if got, want := load("."), load("clients/js"); !reflect.DeepEqual(got, want) {
		t.Errorf("package.json has %+v, want %+v", got, want)
	}
}
