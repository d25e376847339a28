package project

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
)

// Readers lists the services that read each option, by its YAML key.
type Readers map[string][]string

// Command returns skein init.
func Command(out *output.Printer, env *command.Env, readers func() Readers) *cobra.Command {
	update := false
	cmd := &cobra.Command{
		Use:   "init [FOLDER]",
		Short: "Create or update a Docker Compose project with a fleet",
		Long: "Writes a project for your application, which you can commit: compose.yaml with your services,\n" +
			"config/skein.yaml with the rules, new keys in secrets, and Skein's own files and scripts in skein.\n\n" +
			"In an existing project, such as a fresh clone, it only creates the secrets that are missing.",
		Example: "  skein init my-fleet\n  skein init .\n  skein init --update",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if update && len(args) == 0 {
				args = []string{"."}
			}
			if len(args) != 1 || args[0] == "" {
				return command.Usage(cmd, errors.New("name one folder, as in: skein init my-fleet"))
			}

			p := &project{dir: args[0]}
			err := p.refuseOldClone()
			if err != nil {
				return err
			}

			if update {
				err = p.update(env.Getenv, readers())
			} else {
				err = p.initialize()
			}
			if err != nil {
				return err
			}

			lines := make([]any, len(p.notes))
			for i, note := range p.notes {
				lines[i] = note
			}
			return out.Print(map[string]any{"folder": p.dir, "notes": p.notes}, lines...)
		},
	}

	cmd.Flags().BoolVar(&update, "update", false,
		"rewrite the folder skein for this release, or convert a folder of 0.15.0; FOLDER defaults to the current one")
	return cmd
}
