package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/pkg/version"
)

func versionCommand(out *output.Printer) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  command.Exactly(),
		RunE: func(*cobra.Command, []string) error {
			return out.Print(
				map[string]string{"version": version.Version, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH},
				fmt.Sprintf("skein %s (%s %s/%s)", version.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH))
		},
	}
}
