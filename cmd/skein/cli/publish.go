package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/pkg/channel"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// maxPayload is the maximum number of bytes that publish reads from its standard input.
const maxPayload = 8 << 20

func publishCommand(out *output.Printer, api *command.Client, env *command.Env) *cobra.Command {
	binary := false
	options := &routerv1.PublishRequest{}
	cmd := &cobra.Command{
		Use:   "publish TOPIC EVENT [JSON]",
		Short: "Publish a message to a topic",
		Long:  "Sends a message to all subscribers of a topic. The payload is a JSON object, by default {}. \"-\" reads it from standard input.",
		Example: "  skein publish room:lobby new_msg '{\"body\":\"hello\"}'\n" +
			"  jq -c . message.json | skein publish room:lobby new_msg -",
		Args: command.Exactly("TOPIC", "EVENT", "JSON?"), ValidArgsFunction: command.CompleteFirst(api, command.OfferTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			message, err := messageOf(env, args, binary)
			if err != nil {
				return command.Usage(cmd, err)
			}
			proto.Merge(message, options)
			return api.With(cmd.Context(), api.Router, func(router command.Conn) error { return publish(cmd.Context(), out, router, message) })
		},
	}

	cmd.Flags().BoolVar(&binary, "binary", false, "send the payload unchanged as binary data")
	cmd.Flags().StringVar(&options.IdempotencyKey, "idempotency-key", "", "publish the message only if the history of the topic has none with this key")
	cmd.Flags().StringVar(&options.ExcludeUser, "exclude-user", "", "user whose channels do not receive the message")
	cmd.Flags().StringVar(&options.ExcludeConnectionId, "exclude-connection-id", "", "socket that does not receive the message, as skein conns lists it")
	cmd.Flags().BoolVar(&options.SkipHistory, "skip-history", false, "send the message only to the current subscribers, and do not store it")
	cmd.Flags().StringVar(&options.LatestKey, "latest-key", "", "name of the value that the message updates; clients that fall behind receive only its latest message")
	return cmd
}

func publish(ctx context.Context, out *output.Printer, router command.Conn, message *routerv1.PublishRequest) error {
	resp, err := routerv1.NewRouterServiceClient(router).Publish(ctx, message)
	if err != nil {
		return fmt.Errorf("publish %q on %q: %w", message.GetEvent(), message.GetTopic(), err)
	}

	published := map[string]string{"topic": message.GetTopic(), "event": message.GetEvent(), "owner": resp.GetOwner()}
	if resp.GetCursor() != "" {
		published["cursor"] = resp.GetCursor()
	}
	if warning := resp.GetWarning(); warning != "" {
		published["warning"] = warning
		out.Note("warning: " + warning)
	}
	return out.Print(published,
		fmt.Sprintf("Published %q to %q through its owner %s.", message.GetEvent(), message.GetTopic(), resp.GetOwner()))
}

// messageOf checks all arguments before the first call.
func messageOf(env *command.Env, args []string, binary bool) (*routerv1.PublishRequest, error) {
	message := &routerv1.PublishRequest{Topic: args[0], Event: args[1]}
	errs := []error{channel.ValidateTopic(args[0]), channel.ValidateEvent(args[1])}
	if len(args) > 2 {
		payload, err := readPayload(env, args[2])
		if err == nil && !binary {
			payload = bytes.TrimPrefix(payload, []byte("\ufeff"))
			err = checkObject(payload)
		}

		if binary {
			message.Payload = &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: payload}}
		} else {
			message.Payload = &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: string(payload)}}
		}
		errs = append(errs, err)
	}
	return message, errors.Join(errs...)
}

func readPayload(env *command.Env, arg string) ([]byte, error) {
	if arg != "-" {
		return []byte(arg), nil
	}

	payload, err := io.ReadAll(io.LimitReader(env.Stdin, maxPayload+1))
	if err != nil {
		return nil, fmt.Errorf("read the payload: %w", err)
	}
	if len(payload) > maxPayload {
		return nil, fmt.Errorf("payload: more than %d bytes", maxPayload)
	}
	return payload, nil
}

// checkObject requires a JSON object, because Phoenix clients expect one.
func checkObject(payload []byte) error {
	var object map[string]json.RawMessage
	err := json.Unmarshal(payload, &object)
	switch syntax, malformed := errors.AsType[*json.SyntaxError](err); {
	case malformed:
		return fmt.Errorf("payload: not JSON: %w at byte %d", err, syntax.Offset)
	case err != nil || object == nil:
		return fmt.Errorf("payload: must be a JSON object such as {\"body\":\"hello\"}, got %.40s", bytes.TrimSpace(payload))
	case !utf8.Valid(payload):
		return errors.New("payload: not UTF-8")
	}
	return nil
}
