package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

func confirmOffCommand(out *output.Printer, api *command.Client) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "confirm-off [ROUTER...]",
		Short: "State that the machine of a lost router is off, which ends the refetches that it causes",
		Long: "A router that has become unreachable may still accept messages, so the others make clients refetch\n" +
			"their state at growing intervals. After this command, clients refetch one last time.\n" +
			"skein doctor names the routers.\n\n" +
			"Make sure first that the machine is off, or deleted. If the router still runs, its further messages\n" +
			"can be lost silently. Exit code 0 means that all routers of the fleet have accepted the statement,\n" +
			"also when you repeat it. The code is 1 if one has not, or if no router misses an id that you gave.\n" +
			"That happens after a graceful stop, and from 30 s after a crash on a live host.\n" +
			"Neither causes these refetches.",
		Example:           "  skein confirm-off router-2\n  skein confirm-off --all",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, ids []string) error {
			if all == (len(ids) > 0) || slices.Contains(ids, "") {
				problem := errors.New("give either the ids of the lost routers, which skein doctor names, or --all")
				return command.Usage(cmd, problem)
			}

			view, err := confirmOff(cmd.Context(), api, &adminv1.ConfirmOffRequest{Routers: ids, All: all})
			if err != nil {
				return err
			}
			return out.PrintVerdict(view.OK, view, view.text()...)
		},
	}

	cmd.Flags().BoolVar(&all, "all", false, "confirm it for every router that is absent now")
	return cmd
}

// offView is the result of the statement in the whole fleet.
type offView struct {
	OK        bool     `json:"ok"`
	Confirmed []string `json:"confirmed"`
	Absent    []string `json:"absent"`   // routers that still cause rounds
	Problems  []string `json:"problems"` // one for each id that is not absent, and each router that has not accepted it
}

// confirmOff calls every router. They pass the statement on, but only to the peers that they reach.
func confirmOff(ctx context.Context, api *command.Client, req *adminv1.ConfirmOffRequest) (offView, error) {
	conn, list, err := api.ListMembers(ctx)
	if err != nil {
		return offView{}, err
	}
	defer conn.Close() //nolint:errcheck // the calls are complete

	view := offView{Confirmed: []string{}, Absent: []string{}, Problems: []string{}}
	for _, router := range command.RoutersOf(list) {
		resp, err := confirmOffAt(ctx, api, conn, router, req)
		switch code := status.Code(err); {
		case code == codes.FailedPrecondition:
			return offView{}, fmt.Errorf("%s has rejected the statement: %w", router.ID, command.Plain(err))
		case err != nil:
			view.Problems = append(view.Problems, fmt.Sprintf("%s: %v", router.ID, command.Plain(err)))
		}

		view.Confirmed = append(view.Confirmed, resp.GetConfirmed()...)
		view.Absent = append(view.Absent, resp.GetAbsent()...)
	}

	slices.Sort(view.Confirmed)
	slices.Sort(view.Absent)
	view.Confirmed = slices.Compact(view.Confirmed)
	view.Absent = slices.Compact(view.Absent)

	allResponded := len(view.Problems) == 0
	for _, id := range req.GetRouters() {
		if allResponded && !slices.Contains(view.Confirmed, id) {
			view.Problems = append(view.Problems, fmt.Sprintf("No router misses %q, so it causes no rounds.", id))
		}
	}
	view.OK = len(view.Problems) == 0
	return view, nil
}

// confirmOffAt calls one router. first is the connection to the one that has listed the others.
func confirmOffAt(
	ctx context.Context, api *command.Client, first *grpc.ClientConn, router command.Process,
	req *adminv1.ConfirmOffRequest,
) (*adminv1.ConfirmOffResponse, error) {
	conn := first
	if router.Address != "" {
		own, err := api.Connect(ctx, router.Address)
		if err != nil {
			return nil, err
		}
		defer own.Close() //nolint:errcheck // the call is complete
		conn = own
	}

	// api.Bounded would drop the status code, which the caller needs.
	ctx, cancel := context.WithTimeout(ctx, api.Timeout)
	defer cancel()
	return adminv1.NewAbsenceServiceClient(conn).ConfirmOff(ctx, req)
}

func (v offView) text() (lines []any) {
	if len(v.Confirmed) > 0 {
		routers := strings.Join(v.Confirmed, ", ")
		lines = append(lines, "Confirmed as off: "+routers+". Only the first confirmation starts a last round.")
	}
	for _, problem := range v.Problems {
		lines = append(lines, problem)
	}

	if len(v.Absent) > 0 {
		return append(lines, "The rounds go on for "+strings.Join(v.Absent, ", ")+".")
	}
	if v.OK {
		return append(lines, "No further round is scheduled.")
	}
	return lines
}
