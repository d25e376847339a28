// Package deploy contains the files that skein init writes into a project.
package deploy

import "embed"

// Files has the template of a project in the folder project, and the files that a project shares with the demo.
// The file docker/Dockerfile.dockerignore must list them too.
//
//go:embed project project/skein/.gitattributes compose/replace compose/scale compose/valkey.yaml haproxy/http.cfg
//go:embed observability/compose.yaml observability/collector.yaml observability/jaeger.yaml observability/grafana
//go:embed observability/prometheus.yaml observability/rules.yaml observability/dashboard.json
var Files embed.FS
