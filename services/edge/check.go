package edge

import (
	"context"
	"errors"

	"github.com/skein-mesh/skein/internal/handleraddr"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/token"
)

// CheckSecrets reads the token keys of a valid configuration, as a reload would. It does not
// download a JWKS. It also rejects the address of a handler that cannot work.
func CheckSecrets(ctx context.Context, cfg Config) error {
	quiet := telemetry.Nop()
	tokens, err := token.New(cfg.Sockets.Config, quiet.Log, quiet.Meter)
	if err == nil {
		_, err = tokens.Prepare(ctx, cfg.Sockets.Config)
	}

	if !cfg.TLS.Enabled() {
		_, unreadable := cfg.Read()
		err = errors.Join(err, unreadable)
	}
	return errors.Join(err, handleraddr.Check(cfg.Settings))
}
