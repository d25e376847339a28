package keys

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/keyfile"
	"github.com/skein-mesh/skein/internal/token"
	"github.com/skein-mesh/skein/pkg/grant"
)

// TokenCommand returns skein token.
func TokenCommand(out *output.Printer, api *command.Client, env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Create and inspect client tokens",
		Long: "Clients authenticate with tokens (JWTs), which edges check with --token-secrets, --token-keys and\n" +
			"--token-jwks. The claim sub names the user, exp the expiry, topics the topics that may be joined, and push\n" +
			"the topics that may be pushed to. skein keys token makes a key.",
		Args: command.Unknown,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}

	cmd.AddCommand(tokenMakeCommand(out), tokenExplainCommand(out, api, env))
	return cmd
}

// tokenRequest describes the token to create.
type tokenRequest struct {
	key, algorithm, id     string
	subject, issuer        string
	audience               []string
	topics, push           []string
	topicsGiven, pushGiven bool // else the claim is left out
	lifetime               time.Duration
	claims                 []string // NAME=VALUE
}

func tokenMakeCommand(out *output.Printer) *cobra.Command {
	order := tokenRequest{}
	cmd := &cobra.Command{
		Use:   "make --key FILE",
		Short: "Make a token for a client",
		Example: "  skein keys token --out secret.key\n" +
			"  skein token make --key secret.key --sub ada --topics 'room:*' --ttl 1h\n" +
			"  skein token make --key secret.key --sub ada --claim role=admin --claim 'teams=[1,2]'",
		Args: command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			order.topicsGiven = cmd.Flags().Changed("topics")
			order.pushGiven = cmd.Flags().Changed("push")
			claims, err := order.all(time.Now())
			if order.key == "" {
				err = errors.Join(errors.New("missing flag: --key FILE; make a key with: skein keys token --out FILE"), err)
			}
			if err != nil {
				return command.Usage(cmd, err)
			}
			return tokenMake(out, order, claims)
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&order.key, "key", "", "file with a private key (PEM or JWK) or a secret; required")
	flags.StringVar(&order.algorithm, "alg", "", "signature algorithm, such as HS256, ES256 or EdDSA; empty selects one for the key")
	flags.StringVar(&order.id, "kid", "", "key id; empty uses the id of the key, if it has one")
	flags.StringVar(&order.subject, "sub", "", "claim sub: the user")
	flags.StringVar(&order.issuer, "iss", "", "claim iss: the issuer")
	flags.StringSliceVar(&order.audience, "aud", nil, "claim aud: the audiences, separated by commas")
	flags.StringSliceVar(&order.topics, "topics", nil, "topics that may be joined, such as room:1 or room:*; without this flag all topics, with '' none")
	flags.StringSliceVar(&order.push, "push", nil, "topics that may be pushed to; without this flag the topics that may be joined")
	flags.DurationVar(&order.lifetime, "ttl", time.Hour, "lifetime of the token, such as 1h; 0 never expires, a negative value makes an expired token")
	flags.StringArrayVar(&order.claims, "claim", nil, "further claim as NAME=VALUE, where VALUE is JSON or plain text; repeat the flag for more")
	return cmd
}

func tokenMake(out *output.Printer, order tokenRequest, claims map[string]any) error {
	text, err := keyfile.Read(order.key)
	if err != nil {
		return fmt.Errorf("read the key: %w", err)
	}

	signer, err := token.NewSigner(text, order.algorithm)
	if err != nil {
		return fmt.Errorf("%s: %w", order.key, err)
	}
	signed, err := signer.Sign(claims, order.id)
	if err != nil {
		return fmt.Errorf("sign: %w", err)
	}
	return out.Print(map[string]any{"token": signed, "alg": signer.Algorithm(), "claims": claims}, signed)
}

// all returns the claims, or an error if an edge would reject them.
func (o tokenRequest) all(now time.Time) (map[string]any, error) {
	claims := map[string]any{"iat": now.Unix()}
	set := func(name string, value any, given bool) {
		if given {
			claims[name] = value
		}
	}

	set("sub", o.subject, o.subject != "")
	set("iss", o.issuer, o.issuer != "")
	set("aud", o.audience, len(o.audience) > 0)
	set("topics", append([]string{}, o.topics...), o.topicsGiven) // [] and not null: no topic
	set("push", append([]string{}, o.push...), o.pushGiven)
	set("exp", now.Add(o.lifetime).Unix(), o.lifetime != 0)

	for _, c := range o.claims {
		name, value, ok := strings.Cut(c, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("--claim: %q is not NAME=VALUE, such as role=admin", c)
		}
		claims[name] = value
		if json.Valid([]byte(value)) {
			claims[name] = json.RawMessage(value)
		}
	}

	text, err := json.Marshal(claims)
	if err != nil {
		return nil, err
	}
	_, err = grant.Parse(text)
	return claims, err
}
