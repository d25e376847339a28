package keys

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/display"
	"github.com/skein-mesh/skein/internal/token"
)

func keysTokenCommand(out *output.Printer) *cobra.Command {
	algorithm, path := "", ""
	cmd := &cobra.Command{
		Use:   "token --out FILE",
		Short: "Make a key that signs client tokens",
		Long: "Makes a key for the tokens of clients. HS256 uses one secret, which the backend and the edges need. RS256, ES256 and\n" +
			"EdDSA use a private key for the backend, and a public key for the edges in FILE.pub.",
		Example: "  skein keys token --out secret.key\n  skein keys token --alg ES256 --out es256.pem",
		Args:    command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if path == "" {
				return command.Usage(cmd, errors.New("missing flag: --out FILE, the file for the new key"))
			}
			private, public, err := token.Generate(algorithm)
			if err != nil {
				return command.Usage(cmd, fmt.Errorf("--alg: %w", err))
			}
			return writeKey(out, algorithm, path, private, public)
		},
	}

	cmd.Flags().StringVar(&algorithm, "alg", "HS256", "signature algorithm: HS256, RS256, PS256 or ES256, each also with 384 or 512, or EdDSA")
	cmd.Flags().StringVar(&path, "out", "", "new file for the secret or private key; required")
	return cmd
}

// writeKey writes the private and the public key, or neither.
func writeKey(out *output.Printer, algorithm, path string, private, public []byte) error {
	if err := create(path, private, 0o600); err != nil {
		return err
	}

	pub := ""
	forEdges := "--token-secrets " + display.Command(path)
	wrote := fmt.Sprintf("Wrote a secret to %s.", path)
	if public != nil {
		pub = path + ".pub"
		if err := create(pub, public, 0o644); err != nil {
			return errors.Join(err, os.Remove(path))
		}
		forEdges = "--token-keys " + display.Command(pub)
		wrote = fmt.Sprintf("Wrote a private key to %s and its public key to %s.", path, pub)
	}

	return out.Print(map[string]string{"alg": algorithm, "private": path, "public": pub}, wrote,
		"Edges check tokens with:    "+forEdges,
		fmt.Sprintf("Make a token with it:       skein token make --key %s --alg %s --sub ada", display.Command(path), algorithm))
}
