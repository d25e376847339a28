package cli

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os/exec"
	"runtime"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/dashboard"
	"github.com/skein-mesh/skein/dashboard/settings"
	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/lifecycle"
)

func (a *app) dashboardCommand() *cobra.Command {
	var f dashboardFlags
	cmd := &cobra.Command{
		Use:   "dashboard",
		Short: "Open the web dashboard of the fleet",
		Long: "Serves the dashboard on a free port of this machine until Ctrl-C, and opens it in the browser. It uses the API key or\n" +
			"certificate of this command, so the browser needs no login. The printed URL works once.",
		Example: "  skein dashboard\n" +
			"  skein dashboard --no-browser --listen 127.0.0.1:6002",
		Args: exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.dashboard(cmd.Context(), f) },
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

func (a *app) dashboard(ctx context.Context, f dashboardFlags) error {
	conn, err := a.presence(ctx)
	if err != nil {
		return err
	}
	_ = conn.Close() // it was needed for the check only
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", f.listen)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	if !a.common.Insecure && !cluster.Loopback(listener.Addr().String()) {
		_ = listener.Close() // not used
		return fmt.Errorf("listen: %s: other machines would connect without TLS; use a loopback address such as 127.0.0.1:6002, or --insecure if you trust the network", f.listen)
	}
	a.serve()
	ticket, path := "", "/dashboard/"
	if !f.noLogin {
		ticket = dashboard.NewTicket()
		path = dashboard.TicketPath(ticket)
	}
	page, err := dashboard.New(settings.Dashboard{}, dashboard.Deps{
		Listener: listener, Ticket: ticket, Name: conn.Target(),
		Fleet: dashboard.Fleet{
			Presence: a.presence, Router: a.router,
			Dial: func(address string) (*grpc.ClientConn, error) { return a.connect(ctx, address) },
		},
		Log: slog.New(slog.NewTextHandler(a.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return err
	}
	url := "http://" + listener.Addr().String() + path
	greet := lifecycle.Func(func(ctx context.Context) error {
		fmt.Fprintln(a.Stdout, url)
		if !f.noBrowser {
			if err := openBrowser(ctx, url); err != nil {
				fmt.Fprintf(a.Stderr, "skein: cannot open a browser (%v); open the URL yourself\n", err)
			}
		}
		<-ctx.Done()
		return nil
	})
	return lifecycle.Run(ctx, page, greet)
}

// openBrowser opens a URL with the program of the operating system.
func openBrowser(ctx context.Context, url string) error {
	program := "xdg-open"
	if runtime.GOOS == "darwin" {
		program = "open"
	}
	return exec.CommandContext(ctx, program, url).Run() //nolint:gosec // the URL is from this process
}
