package cli

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"runtime"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/dashboard"
	"github.com/skein-mesh/skein/internal/dashboard/settings"
	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/presence"
)

func dashboardCommand(out *output.Printer, api *command.Client) *cobra.Command {
	var f dashboardFlags
	cmd := &cobra.Command{
		Use:   "dashboard",
		Short: "Open the web dashboard of the fleet",
		Long: "Serves the dashboard on a free port of this machine until Ctrl-C, and opens it in the browser. It uses the API key or\n" +
			"certificate of this command, so the browser needs no login. The printed URL works once.",
		Example: "  skein dashboard\n" +
			"  skein dashboard --no-browser --listen 127.0.0.1:6002",
		Args: command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error { return runDashboard(cmd.Context(), out, api, f) },
	}

	cmd.Flags().StringVar(&f.listen, "listen", "127.0.0.1:0", "host:port of the dashboard; port 0 chooses a free one, and other addresses than loopback need --insecure")
	cmd.Flags().BoolVar(&f.noBrowser, "no-browser", false, "only print the URL")
	cmd.Flags().BoolVar(&f.noLogin, "no-login", false, "let everyone who can connect use your credentials, for example on a port that only your container publishes")
	return cmd
}

type dashboardFlags struct {
	listen             string
	noBrowser, noLogin bool
}

func runDashboard(ctx context.Context, out *output.Printer, api *command.Client, f dashboardFlags) error {
	conn, err := api.Presence(ctx)
	if err != nil {
		return err
	}
	members, err := adminv1.NewAdminServiceClient(api.Bounded(conn)).ListMembers(ctx, &adminv1.ListMembersRequest{})
	_ = conn.Close() // each call of the dashboard has its own connection
	if err != nil {
		fmt.Fprintf(out.Stderr, "skein: cannot learn what your credentials allow, so the page offers all actions: %v\n", err)
	}

	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", f.listen)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	if !api.Insecure && !hostcheck.Loopback(listener.Addr().String()) {
		_ = listener.Close() // not used
		return fmt.Errorf("listen: %s: other machines would connect without TLS; use a loopback address such as 127.0.0.1:6002, or --insecure if you trust the network", f.listen)
	}

	out.Detach()
	ticket, path := "", "/dashboard/"
	if !f.noLogin {
		ticket = dashboard.NewTicket()
		path = dashboard.TicketPath(ticket)
	}

	deps := dashboard.Deps{
		Listener: listener, Ticket: ticket, Name: conn.Target(), Scopes: members.GetCallerScopes(),
		Fleet: dashboard.Fleet{
			Presence: api.Presence, Router: api.Router,
			Dial: func(address string) (*grpc.ClientConn, error) { return api.Connect(ctx, address) },
		},
		Log: slog.New(slog.NewTextHandler(out.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	if f.noLogin && localDemo(os.Getenv) {
		deps.Revise = presence.ExcuseExampleKeys
	}
	page, err := dashboard.New(settings.Dashboard{}, deps)
	if err != nil {
		return err
	}

	url := "http://" + listener.Addr().String() + path
	greet := lifecycle.Func(func(ctx context.Context) error {
		fmt.Fprintln(out.Stdout, url)
		if !f.noBrowser {
			if err := openBrowser(ctx, url); err != nil {
				fmt.Fprintf(out.Stderr, "skein: cannot open a browser (%v); open the URL yourself\n", err)
			}
		}

		<-ctx.Done()
		return nil
	})
	return lifecycle.Run(ctx, page, greet)
}

// localDemo reports whether this is the dashboard of deploy/compose/compose.yaml, and only its machine can reach
// that fleet. A container cannot see where its ports are published, so the file passes on its own variables.
func localDemo(getenv func(string) string) bool {
	return hostcheck.Loopback(getenv("SKEIN_PUBLISH")) && hostcheck.Loopback(getenv("SKEIN_PUBLISH_DASHBOARD")) &&
		getenv("SKEIN_TRUSTED_PROXIES") == ""
}

// openBrowser opens a URL with the program of the operating system.
func openBrowser(ctx context.Context, url string) error {
	program := "xdg-open"
	if runtime.GOOS == "darwin" {
		program = "open"
	}
	return exec.CommandContext(ctx, program, url).Run() //nolint:gosec // the URL is from this process
}
