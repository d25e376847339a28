package cli

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/outbox"
	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/conf"
)

// guides returns the text of each page for users, except the references of options and commands.
func guides(t *testing.T) map[string]string {
	t.Helper()
	const root = "../../../"
	texts := map[string]string{}
	for _, pattern := range []string{"README.md", "docs/*.md", "docs/reference/*.md", "clients/js/README.md"} {
		pages, err := filepath.Glob(root + pattern)
		if err != nil || len(pages) == 0 {
			t.Fatalf("no page matches %s (%v)", pattern, err)
		}
		for _, page := range pages {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			texts[strings.TrimPrefix(page, root)] = string(text)
		}
	}
	delete(texts, "docs/configuration.md")
	delete(texts, "docs/reference/commands.md")
	return texts
}

// documentedYAML returns the configurations in the guides and in the examples, by their file.
func documentedYAML(t *testing.T) map[string][]string {
	t.Helper()
	blocks := regexp.MustCompile("(?s)```yaml\n(.*?)```")
	// tests/deploy, tests/balancer and tests/compose check these.
	foreign := regexp.MustCompile(`^ *(settings:|edgeGroups:|- \{name: worker|(presence|rules|http|httpRoute|ingress|services|worker):\n)`)
	found := map[string][]string{}
	for page, text := range guides(t) {
		for _, block := range blocks.FindAllStringSubmatch(text, -1) {
			if !foreign.MatchString(block[1]) {
				found[page] = append(found[page], block[1])
			}
		}
	}

	examples, err := filepath.Glob("../../../examples/*/skein.yaml")
	if err != nil || len(examples) == 0 {
		t.Fatalf("no example has a configuration (%v)", err)
	}
	for _, example := range examples {
		text, err := os.ReadFile(example)
		if err != nil {
			t.Fatal(err)
		}
		found[example] = []string{string(text)}
	}
	return found
}

// A configuration with namespaces must state all its rules. Only the keys are the reader's own.
func TestDocumentedYAMLIsValid(t *testing.T) {
	ownKey := `api_keys: [{name: app, scopes: [publish], sha256: "` + strings.Repeat("5a", 32) + "\"}]\n"
	statesKeys := regexp.MustCompile(`(?m)^api_keys:`)
	fromEarlierPages := map[string]string{"docs/live-tables.md": "connect: token\ntoken_secrets: token.key\n"}

	for file, texts := range documentedYAML(t) {
		for _, text := range texts {
			excerpt := !strings.Contains(text, "namespaces:")
			if !excerpt && !statesKeys.MatchString(text) {
				text = ownKey + text
			}
			if excerpt && !strings.Contains(text, "handler_calls:") { // it stands beside the namespaces
				text = "handler_calls: 8\n" + text
			}

			if !strings.Contains(text, "fleet_auth:") { // most pages are for skein serve, or for a fleet with TLS
				text = "fleet_auth: none\n" + text
			}

			path := filepath.Join(t.TempDir(), "skein.yaml")
			if err := os.WriteFile(path, []byte(fromEarlierPages[file]+text), 0o600); err != nil {
				t.Fatal(err)
			}

			source := conf.Source{Args: []string{"--config", path}, Draft: excerpt, Stderr: io.Discard}
			source.Getenv = func(string) string { return "" }
			for _, c := range configurations() {
				if err := conf.Load(c.config, source); err != nil {
					t.Errorf("%s: %s: %v\n%s", file, c.command, err, text)
				}
			}
		}
	}
}

func TestDocumentedYAMLHasNoLineThatReadersShouldNotCopy(t *testing.T) {
	unwanted := regexp.MustCompile(`(?m)^(api_keys: *\[\]|strict:).*`)
	for file, texts := range documentedYAML(t) {
		for _, line := range unwanted.FindAllString(strings.Join(texts, ""), -1) {
			t.Errorf("%s has the line %q", file, line)
		}
	}
}

func allFlags(cmd *cobra.Command) string {
	parts := []string{cmd.LocalFlags().FlagUsages()}
	for _, child := range cmd.Commands() {
		parts = append(parts, allFlags(child))
	}
	return strings.Join(parts, "\n")
}

// notOptions are names in the guides that have the form of an option.
const notOptions = `
history-search-refused
replica-priority cluster-require-full-coverage history-wait-low history-store-evicts shutdown-sessions text-delta
keys-router keys-presence keys-edge
	join_unauthorized keys_full logged_out push_denied push_failed connect-src
tls_server_name tls_verify client_max_body_size proxy_ssl_name proxy_ssl_trusted_certificate proxy_ssl_verify
access_token always_off always_on buffer_full cert-manager clients-rejected step-fails ip_hash cloud-balancer consecutive_down edge_queue_full
buffer-size channel_crash handler-crashes router-cut-off fleet-split router-absent refetch-rounds router-standby handler-rejects-all http-socket closed_internal closed_payload closed_protocol closed_too_big header_size not_http
large_client_header_buffers origin_refused proxy_header proxy_http_version proxy_pass proxy_set_header token_expired tls_certificate tls_handshake unexpected_tls
latest_dropped latest_replaced connectivity_plus path_provider express-session my-app
build container_file_t gossip-without-key single-edge single-router second-server add_header proxy_pass_header
limit-reached uneven-options weaker-rules content-type x-phoenix-authtoken x-phoenix-longpoll-token
token_missing token_invalid token_unavailable api_key_invalid join_unmatched too_many_channels
checkpoint_limit successful_on refetch_after_ms max_fast_inline max-requests
user_limit too_big rate_limited handler_unavailable handler_refused post_fork preload data-binary
event-source-polyfill full-handler full-history full-http full-relay grpcio-tools
certificate-rejected configuration-rejected reload-needed new-certs token-key-file example-key go-chat export_failed
channel_ended channel_left connection_rejected join_rejected socket_closed
claim-changes token-not-renewed at_hash xms_ftd needs_restart plain-roundrobin
build-arg connection_limit search_path grace_ms new-ca trace_id login_required allow-missing container_name network_mode
handler-down handler-queues handler-saturated phx_join phx_leave retry_after_ms stop_grace_period
email_verified error_handler gossip_cluster gossip_key handle_errors handle_out http-api invalid_scope ip_local_port_range least_conn
least_outstanding_requests maxmemory-policy nf_conntrack_max no_certificate no_key no_owner not_mesh password_file
peer_queue_full postgres_changes presence_count presence_state proxy-read-timeout proxy-send-timeout replication_ready
all-groups env_file env-file given_to_skein_connect no-recreate no_retry plain_push schema_search_path target_info
grpc_read_timeout proxy_read_timeout worker_shutdown_timeout pg_locks pool_discard schema_filter server_reset_query_always step-refuses verify-ca
last_event_id sse_request sentinel_password_file sentinel_user server-template service_role socket_ref stream_close_delay subscriber_queue_full
log-incomplete loop-stuck mixed-rules needs-restart mixed-versions not_logged other-cluster other_cluster queue_full skein-cluster write_failed
approval-requested approval-responded input-available tool-approval-response tool-output-available tool-output-error
create-next-app json_escape json_script on-marked-down user-approval node_modules server-only
publish_many sign_token token_key backend_key ended_logins
http-response keepalive_timeout persistent_timeout timeout-keep-alive
tcp_max_syn_backlog unknown_ca unknown_key webhook-id webhook-signature webhook-timestamp worker-shutdown-timeout wrong_name x-api-key`

// A name of several words must occur in the help, the reference or the public protos.
func TestDocumentedOptionsExist(t *testing.T) {
	sources := []string{notOptions, outbox.Schema, configCatalog(), allFlags(idleRoot())}
	for _, service := range []string{"handler", "router", "presence"} {
		text, err := os.ReadFile("../../../proto/skein/" + service + "/v1/" + service + ".proto")
		if err != nil {
			t.Fatal(err)
		}
		sources = append(sources, string(text))
	}
	known := map[string]bool{}
	for _, name := range regexp.MustCompile(`[a-z][a-z0-9_-]*`).FindAllString(strings.Join(sources, "\n"), -1) {
		known[name] = true
	}
	for _, c := range checks.All() {
		known[c.Name] = true
	}
	named := regexp.MustCompile("`(?:--([a-z][a-z0-9-]*[a-z0-9])|([a-z]+(?:[_-][a-z]+)+))[`: ]")
	for page, text := range guides(t) {
		for _, match := range named.FindAllStringSubmatch(text, -1) {
			if name := match[1] + match[2]; !known[name] && !strings.HasPrefix(name, "skein") { // programs and metrics
				t.Errorf("%s: %s is no option: correct it, or add it to notOptions", page, name)
			}
		}
	}
}

// Guides state a default as in "100 s (`idle_timeout`)".
func TestDocumentedDefaults(t *testing.T) {
	stated := regexp.MustCompile("([0-9][0-9,]*) ?(ms|s|KiB|MiB|)(?: users| per second| for each socket)? \\(`([a-z_-]+)`[,)]")
	checked, reference, usual := 0, map[string]string{}, map[string]string{}
	for _, c := range configurations() {
		reference[c.name], usual[c.name] = new(conf.Reference).Markdown("", c.config), skein(t, nil, "", "config", "show", c.name).stdout
	}
	for page, text := range guides(t) {
		for _, match := range stated.FindAllStringSubmatch(text, -1) {
			value, flag := strings.ReplaceAll(match[1], ",", "")+match[2], "--"+strings.ReplaceAll(match[3], "_", "-")
			for _, c := range configurations() {
				ownPage := (c.name == "serve") == strings.Contains(page, "/one-server") // skein serve drains faster than an edge
				if !ownPage || !strings.Contains(reference[c.name], "| `"+flag+"`") {
					continue
				}
				checked++
				env := map[string]string{"SKEIN_" + strings.ToUpper(strings.ReplaceAll(match[3], "-", "_")): value}
				if got := skein(t, env, "", "config", "show", c.name); got.stdout == "" || got.stdout != usual[c.name] {
					t.Errorf("%s: %s is not the default of %s %s %s", page, value, c.command, flag, got.stderr)
				}
			}
		}
	}
	if checked < 8 {
		t.Errorf("found only %d defaults", checked)
	}
}
