package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/pkg/cluster/serf"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// rotationTime is the minimum timeout of a rotation: slow members are called
// several times in each step.
const rotationTime = 30 * time.Second

func (a *app) keysCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Manage gossip keys, certificates, API keys and token keys",
		Long: "Makes the keys of a fleet:\n\n" +
			"  gossip  encrypts the gossip of routers and presence instances (--gossip-key-file)\n" +
			"  certs   protects gRPC between services (--tls-cert)\n" +
			"  api     lets a backend call routers and presence instances (api-keys)\n" +
			"  token   signs the tokens of clients (--token-keys)\n\n" +
			"list and rotate show and replace the gossip keys of a running fleet.",
		Args: unknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.keysGossipCommand(), a.keysListCommand(), a.keysRotateCommand(), a.keysCertsCommand(), a.keysAPICommand(), a.keysTokenCommand())
	return cmd
}

func (a *app) keysGossipCommand() *cobra.Command {
	out := ""
	cmd := &cobra.Command{
		Use:     "gossip",
		Short:   "Make a gossip key",
		Example: "  skein keys gossip --out gossip.key\n  skein-router --gossip-key-file gossip.key",
		Args:    exactly(),
		RunE: func(*cobra.Command, []string) error {
			key := serf.NewKey()
			file := serf.FormatKeys(key)
			if out == "" {
				return a.print(map[string]string{"key": key}, text(file))
			}
			if err := create(out, []byte(file), 0o600); err != nil {
				return err
			}
			return a.print(map[string]string{"file": out},
				fmt.Sprintf("Wrote %s. Give each router and presence instance its own copy, in a folder that it can write to.", out))
		},
	}
	cmd.Flags().StringVar(&out, "out", "", "new file for the key; empty prints the key")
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
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

func (a *app) keysListCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "Show the ids of the gossip keys that each member has",
		Args:  exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.with(cmd.Context(), a.router, func(router remote) error {
				resp, err := adminv1.NewKeyServiceClient(router).ListGossipKeys(cmd.Context(), &adminv1.ListGossipKeysRequest{})
				if err != nil {
					return fmt.Errorf("list keys: %w", err)
				}
				members := keysOf(resp.GetMembers())
				return a.print(members, rowsOr(members, "No members."))
			})
		},
	}
}

func (a *app) keysRotateCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "rotate",
		Short: "Replace the gossip key of the running fleet",
		Long: "Makes a new gossip key. All members first learn it, then encrypt with it, and then remove the old keys. Each step\n" +
			"starts when all members have completed the previous one. Members also update their key files. If a member\n" +
			"fails, the rotation stops without splitting the fleet; run the command again.",
		Args: exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.with(cmd.Context(), a.router, func(router remote) error { return a.rotate(cmd.Context(), router) })
		},
	}
}

func (a *app) rotate(ctx context.Context, router remote) error {
	router.timeout = max(router.timeout, rotationTime)
	resp, err := adminv1.NewKeyServiceClient(router).RotateGossipKeys(ctx, &adminv1.RotateGossipKeysRequest{})
	if err != nil {
		return fmt.Errorf("rotate keys: %w", err)
	}
	done := rotated{resp.GetKey(), resp.GetStopped(), keysOf(resp.GetMembers())}
	text := []any{done.Members}
	if done.Stopped == "" {
		text = append(text, "", fmt.Sprintf("All members use key %s only. New members need a copy of a member's key file.", done.Key))
	}
	if err := a.print(done, text...); err != nil {
		return err
	}
	if done.Stopped != "" {
		return fmt.Errorf("the rotation stopped at step %s, because a member failed; the fleet still works. Solve the problem above and run the command again", done.Stopped)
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
