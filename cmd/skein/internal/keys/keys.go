// Package keys has the commands skein keys and skein token.
package keys

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/cluster/serf"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// rotationTime is the minimum timeout of a rotation: slow members are called
// several times in each step.
const rotationTime = 30 * time.Second

// Command returns skein keys.
func Command(out *output.Printer, api *command.Client) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Manage gossip keys, certificates, API keys and token keys",
		Long: "Makes the keys of a fleet:\n\n" +
			"  gossip  encrypts the gossip of routers and presence instances (--gossip-key-file)\n" +
			"  certs   protects gRPC between services (--tls-cert)\n" +
			"  api     lets a backend call routers and presence instances (api-keys)\n" +
			"  token   signs the tokens of clients (--token-secrets or --token-keys)\n\n" +
			"list and rotate show and replace the gossip keys of a running fleet.",
		Args: command.Unknown,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}

	cmd.AddCommand(
		keysGossipCommand(out), keysListCommand(out, api), keysRotateCommand(out, api),
		keysCertsCommand(out), keysAPICommand(out), keysTokenCommand(out),
	)
	return cmd
}

func keysGossipCommand(out *output.Printer) *cobra.Command {
	path := ""
	cmd := &cobra.Command{
		Use:     "gossip",
		Short:   "Make a gossip key",
		Example: "  skein keys gossip --out gossip.key\n  skein-router --gossip-key-file gossip.key",
		Args:    command.Exactly(),
		RunE: func(*cobra.Command, []string) error {
			key := serf.NewKey()
			file := serf.FormatKeys(key)
			if path == "" {
				return out.Print(map[string]string{"key": key}, output.Verbatim(file))
			}

			if err := create(path, []byte(file), 0o600); err != nil {
				return err
			}
			return out.Print(map[string]string{"file": path},
				fmt.Sprintf("Wrote %s. Give each router and presence instance its own copy, in a folder that it can write to.", path))
		},
	}

	cmd.Flags().StringVar(&path, "out", "", "new file for the key; empty prints the key")
	return cmd
}

// create writes a new file, and creates its folder if necessary. It never overwrites a
// file, which may hold a key in use.
func create(path string, text []byte, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode) //nolint:gosec // the user names it
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%s exists already; choose another --out, or delete it if the key is not in use", path)
	}
	if err != nil {
		return err
	}

	_, err = f.Write(text)
	err = errors.Join(err, f.Close())
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

func keysListCommand(out *output.Printer, api *command.Client) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "Show the ids of the gossip keys that each member has",
		Args:  command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return api.With(cmd.Context(), api.Router, func(router command.Conn) error {
				resp, err := adminv1.NewKeyServiceClient(router).ListGossipKeys(cmd.Context(), &adminv1.ListGossipKeysRequest{})
				if err != nil {
					return fmt.Errorf("list keys: %w", err)
				}
				members := keysOf(resp.GetMembers())
				partial := slices.ContainsFunc(members, func(m memberKeys) bool { return len(m.Keys) == 0 })
				return out.PrintVerdict(!partial, members, output.RowsOr(members, "No members."))
			})
		},
	}
}

func keysRotateCommand(out *output.Printer, api *command.Client) *cobra.Command {
	return &cobra.Command{
		Use:   "rotate",
		Short: "Replace the gossip key of the running fleet",
		Long: "Makes a new gossip key. All members first learn it, then encrypt with it, and then remove the old keys. Each step\n" +
			"starts when all members have completed the previous one. Members also update their key files. If a member\n" +
			"fails, the rotation stops without splitting the fleet; run the command again.",
		Args: command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return api.With(cmd.Context(), api.Router, func(router command.Conn) error { return rotate(cmd.Context(), out, router) })
		},
	}
}

func rotate(ctx context.Context, out *output.Printer, router command.Conn) error {
	router.Timeout = max(router.Timeout, rotationTime)
	resp, err := adminv1.NewKeyServiceClient(router).RotateGossipKeys(ctx, &adminv1.RotateGossipKeysRequest{})
	if err != nil {
		return fmt.Errorf("rotate keys: %w", err)
	}

	done := rotated{resp.GetKey(), resp.GetStopped(), keysOf(resp.GetMembers())}
	text := []any{done.Members}
	if done.Stopped == "" {
		text = append(text, "", fmt.Sprintf("All members use key %s only. New and stopped members need a copy of a member's key file.", done.Key))
	}
	if err := out.Print(done, text...); err != nil {
		return err
	}

	if done.Stopped != "" {
		return fmt.Errorf("the rotation stopped at step %s; the fleet still works. Solve the problem above and run the command again", done.Stopped)
	}
	return nil
}

// rotated is the result of a rotation.
type rotated struct {
	Key     string       `json:"key"`
	Stopped string       `json:"stopped,omitempty"`
	Members []memberKeys `json:"members"`
}

// memberKeys are the keys of one member. The first encrypts.
type memberKeys struct {
	Member  string   `json:"member"            col:"member"`
	Keys    []string `json:"keys"`
	Current string   `json:"-"                 col:"encrypts with"`
	Older   []string `json:"-"                 col:"also decrypts"`
	Problem string   `json:"problem,omitempty" col:"problem,optional"`
}

func keysOf(members []*adminv1.MemberKeys) []memberKeys {
	list := []memberKeys{}
	for _, m := range members {
		keys := memberKeys{Member: m.GetMember(), Keys: append([]string{}, m.GetKeys()...), Problem: m.GetProblem()}
		if len(keys.Keys) > 0 {
			keys.Current, keys.Older = keys.Keys[0], keys.Keys[1:]
		}
		list = append(list, keys)
	}
	return list
}
