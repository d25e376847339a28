package cli

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/display"
)

var (
	//go:embed manual/commands.md.txt
	aboutCommands string

	//go:embed manual/servers.md.txt
	aboutServers string
)

// commandDocs is docs/reference/commands.md.
func commandDocs(root *cobra.Command) string {
	root.InitDefaultCompletionCmd()
	root.InitDefaultVersionFlag()
	root.InitDefaultHelpFlag()
	page := &commandPage{servers: configurations()}
	groups := slices.Concat(root.Groups(), []*cobra.Group{{Title: "Other commands"}})

	page.text.WriteString(aboutCommands)
	page.overview(root, groups)
	page.globalFlags(root)
	for _, group := range groups {
		fmt.Fprintf(&page.text, "\n## %s\n", strings.TrimSuffix(group.Title, ":"))
		for _, cmd := range subcommands(root, group.ID) {
			page.command(cmd)
		}
	}
	page.services(root)
	return page.text.String()
}

type commandPage struct {
	text    strings.Builder
	servers []configured
}

// subcommands returns the commands of a group that the help of their parent shows.
func subcommands(parent *cobra.Command, group string) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(parent.Commands()), func(cmd *cobra.Command) bool {
		return cmd.Hidden || cmd.GroupID != group
	})
}

func (p *commandPage) overview(parent *cobra.Command, groups []*cobra.Group) {
	p.text.WriteString("\n" + display.TableHead("Command", "Purpose"))
	for _, group := range groups {
		for _, cmd := range subcommands(parent, group.ID) {
			link := fmt.Sprintf("[`%s`](#%s)", cmd.CommandPath(), anchor(cmd.CommandPath()))
			p.text.WriteString(display.TableRow(link, display.Markdown(cmd.Short)))
		}
	}
}

func (p *commandPage) globalFlags(root *cobra.Command) {
	p.text.WriteString("\n## Global flags\n\nAll commands except `skein dev` and `skein serve` take these flags. " +
		"A flag takes precedence over the environment variable below its name.\n\n")
	p.flags(visible(root.PersistentFlags()))

	p.text.WriteString("\n`skein` without a command has these flags, and every command has the first one:\n\n")
	p.flags(visible(root.LocalNonPersistentFlags()))
}

// command describes a command, and then its subcommands.
func (p *commandPage) command(cmd *cobra.Command) {
	level := "####"
	if cmd.Parent() == cmd.Root() {
		level = "###"
	}
	fmt.Fprintf(&p.text, "\n%s %s\n", level, cmd.CommandPath())
	p.description(cmd)

	cmd.InitDefaultHelpFlag() // adds [flags] to the line, as in the help
	usage := cmd.UseLine()
	if cmd.Example != "" {
		usage += "\n\nExamples:\n" + cmd.Example
	}
	fmt.Fprintf(&p.text, "\n```text\n%s\n```\n", usage)

	own := slices.DeleteFunc(visible(cmd.LocalFlags()), func(f *pflag.Flag) bool { return f.Name == "help" })
	if len(own) > 0 {
		p.text.WriteString("\n")
		p.flags(own)
	}
	if i := slices.IndexFunc(p.servers, func(s configured) bool { return s.command == cmd.CommandPath() }); i >= 0 {
		p.text.WriteString("\nLike [the programs of a fleet](#the-programs-of-a-fleet), it has the flag `--config` " +
			"and the subcommands `check`, `healthcheck` and `reload`.\n")
		p.options(p.servers[i])
	}

	if !cmd.HasAvailableSubCommands() {
		return
	}
	groups := slices.Concat(cmd.Groups(), []*cobra.Group{{}})
	p.overview(cmd, groups)
	for _, group := range groups {
		for _, sub := range subcommands(cmd, group.ID) {
			p.command(sub)
		}
	}
}

// description writes the beginning of the help. A text with indented lines has a layout, which only a block of code
// keeps.
func (p *commandPage) description(cmd *cobra.Command) {
	text := cmp.Or(strings.TrimSpace(cmd.Long), cmd.Short+".")
	if strings.Contains(text, "\n ") || strings.Contains(text, "\n\t") {
		fmt.Fprintf(&p.text, "\n```text\n%s\n```\n", text)
		return
	}

	for paragraph := range strings.SplitSeq(text, "\n\n") {
		fmt.Fprintf(&p.text, "\n%s\n", display.Markdown(strings.ReplaceAll(paragraph, "\n", " ")))
	}
}

// services describes the servers that are no commands of root.
func (p *commandPage) services(root *cobra.Command) {
	p.text.WriteString(aboutServers)
	for _, server := range p.servers {
		if !strings.HasPrefix(server.command, root.Name()+" ") {
			fmt.Fprintf(&p.text, "\n### %s\n", server.command)
			p.options(server)
		}
	}
}

// options only names the flags of a server by subject, because the list of options explains them.
func (p *commandPage) options(server configured) {
	var names []string
	for _, f := range visible(conf.Flags(server.config)) {
		if f.Name != "config" { // is no option
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)

	fmt.Fprintf(&p.text, "\nEach subject leads to the explanation of its flags, in the rows that name `%s`.\n\n",
		server.name)
	p.text.WriteString(display.TableHead("Subject", "Flags"))
	for subject, flags := range conf.BySubject(names) {
		link := fmt.Sprintf("[%s](../configuration.md#%s)", subject, anchor(subject))
		p.text.WriteString(display.TableRow(link, "`--"+strings.Join(flags, "`, `--")+"`"))
	}
}

func (p *commandPage) flags(flags []*pflag.Flag) {
	p.text.WriteString(display.TableHead("Flag", "Default", "Meaning"))
	for _, f := range flags {
		valueName, usage := pflag.UnquoteUsage(f)
		row := display.TableRow(spellings(f, valueName), display.CodeSpan(defaultOf(f)), display.Markdown(usage))
		p.text.WriteString(row)
	}
}

func spellings(f *pflag.Flag, valueName string) string {
	text := display.CodeSpan("--" + f.Name)
	if f.Shorthand != "" {
		text += ", " + display.CodeSpan("-"+f.Shorthand)
	}
	if valueName != "" {
		text += " *" + display.Markdown(valueName) + "*"
	}
	if _, ok := f.Annotations[command.FromEnvironment]; ok {
		text += "<br>" + display.CodeSpan("SKEIN_"+strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_")))
	}
	return text
}

// defaultOf omits the defaults that only say that a flag is not set.
func defaultOf(f *pflag.Flag) string {
	if slices.Contains([]string{"false", "[]"}, f.DefValue) {
		return ""
	}
	return f.DefValue
}

func visible(set *pflag.FlagSet) []*pflag.Flag {
	var flags []*pflag.Flag
	set.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags = append(flags, f)
		}
	})
	return flags
}

// anchor returns GitHub's name for a heading of words and commas.
func anchor(title string) string {
	return strings.NewReplacer(",", "", " ", "-").Replace(strings.ToLower(title))
}
