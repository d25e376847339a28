//go:build e2e

package compose

import (
	"slices"
	"strings"
	"testing"
)

// replaceAll runs deploy/compose/replace with further variables.
func (s *stack) replaceAll(t *testing.T, env ...string) error {
	t.Helper()
	changed := engine{slices.Concat(s.env, env)}
	_, err := changed.try(t.Context(), folder+"/replace", s.args()...)
	return err
}

// services returns the containers of routers, presence instances and edges. An entry changes when its container
// restarts.
func (s *stack) services(t *testing.T) []string {
	t.Helper()
	ids := strings.Fields(s.compose(t, "ps", "-a", "-q", "router", "presence", "edge"))
	starts := s.docker(t, append([]string{"inspect", "--format", "{{.Id}}@{{.State.StartedAt}}"}, ids...)...)
	return slices.Sorted(strings.FieldsSeq(starts))
}

// rejectChange tries settings with which a router exits, and with which it is healthy but alone. It also tries an
// image whose option the edges would lack.
func rejectChange(t *testing.T, s *stack) {
	base := s.docker(t, "create", "skein-edge:local")
	s.docker(t, "commit", "--change", "ENV SKEIN_CHECK_ORIGIN=https://app.example", base, "skein-edge:derived")
	s.docker(t, "rm", base)

	old := s.services(t)
	for setting, want := range map[string]string{
		"SKEIN_LOG_LEVEL=loud":   `"loud" is not debug`,
		"SKEIN_CLUSTER=another":  "the new container is removed",
		"SKEIN_EDGE_TAG=derived": "edge would not get these variables of its image: SKEIN_CHECK_ORIGIN.",
	} {
		if err := s.replaceAll(t, setting, "SKEIN_REPLACE_TIMEOUT=15"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", setting, err, want)
		}
		if now := s.services(t); !slices.Equal(now, old) {
			t.Errorf("%s: the containers %q became %q", setting, old, now)
		}
	}
}
