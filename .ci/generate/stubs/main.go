// Command stubs runs a protoc plugin for Go, and keeps the client interfaces of released services as they are:
//
//	stubs PLUGIN ARGS...
//
// Programs implement these interfaces, for example in their tests, so a further method would break their build. Each
// method of [additions] therefore gets a client interface of its own. Servers and descriptors stay as generated.
package main

import (
	"errors"
	"fmt"
	"go/format"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/pluginpb"
)

// addition is a unary method that a service has gained after its release.
type addition struct {
	file            string // the proto file, without its extension
	service, method string
}

var additions = []addition{ //nolint:gochecknoglobals // a constant table
	{"skein/router/v1/router", "RouterService", "ClearHistory"},
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "stubs:", err)
		os.Exit(1)
	}
}

func run(command []string) error {
	if len(command) == 0 {
		return errors.New("usage: stubs PLUGIN [ARGS]")
	}

	plugin := exec.Command(command[0], command[1:]...) //nolint:gosec,noctx // buf.gen.yaml names it, and buf ends it
	plugin.Stdin = os.Stdin
	plugin.Stderr = os.Stderr
	output, err := plugin.Output()
	if err != nil {
		return fmt.Errorf("run %v: %w", command, err)
	}

	var response pluginpb.CodeGeneratorResponse
	if err := proto.Unmarshal(output, &response); err != nil {
		return fmt.Errorf("decode the response of %v: %w", command, err)
	}
	for _, file := range response.GetFile() {
		for _, a := range additions {
			if err := a.apply(file); err != nil {
				return fmt.Errorf("%s: %s.%s: %w", file.GetName(), a.service, a.method, err)
			}
		}
	}

	output, err = proto.Marshal(&response)
	if err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	_, err = os.Stdout.Write(output)
	return err
}

var errChanged = errors.New("the plugin's code for this method was not found; adapt .ci/generate/stubs")

// apply rewrites a file if it has the client or the gateway of the method.
func (a addition) apply(file *pluginpb.CodeGeneratorResponse_File) error {
	var code string
	switch file.GetName() {
	case a.file + "_grpc.pb.go":
		code = a.splitClient(file.GetContent())
	case a.file + ".pb.gw.go":
		code = a.adaptGateway(file.GetContent())
	default:
		return nil
	}
	if code == file.GetContent() {
		return errChanged
	}

	formatted, err := format.Source([]byte(code))
	file.Content = new(string(formatted))
	return err
}

const ownInterface = `
// {Service}{Method}Client is the client API for {Service}.{Method}. That method is no
// part of [{Service}Client], so that earlier implementations of that interface still compile.
type {Service}{Method}Client interface {
%s}

// New{Service}{Method}Client returns a client that uses cc.
func New{Service}{Method}Client(cc grpc.ClientConnInterface) {Service}{Method}Client {
	return &{service}Client{cc}
}
`

// splitClient moves the method and its comment from the client interface to a new one.
func (a addition) splitClient(code string) string {
	pattern := regexp.MustCompile(a.fill(`(?m)^(\t//.*\n)*\t{Method}\(ctx context\.Context, in .*\n`))
	method := pattern.FindString(code)
	if method == "" {
		return code
	}
	return strings.Replace(code, method, "", 1) + fmt.Sprintf(a.fill(ownInterface), method)
}

const checkedCall = `${1}extended, ok := client.(${2}.{Service}{Method}Client)
	if !ok {
		return nil, metadata, status.Error(codes.Unimplemented, "method {Method} not implemented")
	}
	msg, err := extended.`

// adaptGateway lets the route call the method if its client has it, as the generated client does.
func (a addition) adaptGateway(code string) string {
	pattern := regexp.MustCompile(a.fill(`(?s)(func request_{Service}_{Method}_0.*? client (\w+).*?)msg, err := client\.`))
	return pattern.ReplaceAllString(code, a.fill(checkedCall))
}

func (a addition) fill(template string) string {
	unexported := strings.ToLower(a.service[:1]) + a.service[1:]
	return strings.NewReplacer("{Service}", a.service, "{service}", unexported, "{Method}", a.method).Replace(template)
}
