package conf

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/display"
)

// Program is one of the programs in a [Catalog].
type Program struct {
	Name    string
	Configs []Config // with their defaults
	NoFile  bool     // it reads only flags and variables
}

// Catalog returns the options of several programs as Markdown. Each subject has a heading and a table, in which each
// option has one row. The row names the programs that have the option, and says where they differ.
// A flag that only programs with [Program.NoFile] have is no key of a file, and has no row.
func Catalog(programs ...Program) string {
	var b, below strings.Builder
	rows := slices.DeleteFunc(entries(programs), (*entry).isOnlyAFlag)
	for _, subject := range sections(rows, func(e *entry) string { return e.name }) {
		fmt.Fprintf(&b, "\n## %s\n\n%s", subject.title, display.TableHead("Option", "Programs", "Default", "Meaning"))
		for _, e := range subject.options {
			b.WriteString(e.row())
			if first := e.uses[0].option; first.isTable() {
				below.WriteString(first.markdown("##"))
			}
		}
	}
	return b.String() + below.String()
}

// entry is a row of the catalog.
type entry struct {
	name string
	uses []use
}

// use is an option as one program has it.
type use struct {
	program Program
	option  *option
}

func entries(programs []Program) []*entry {
	var all []*entry
	byName := map[string]*entry{}
	for _, program := range programs {
		for _, cfg := range program.Configs {
			for _, o := range options(cfg) {
				if byName[o.name] == nil {
					byName[o.name] = &entry{name: o.name}
					all = append(all, byName[o.name])
				}
				for _, variant := range o.variants() {
					byName[o.name].uses = append(byName[o.name].uses, use{program, variant})
				}
			}
		}
	}
	return all
}

func (e *entry) isOnlyAFlag() bool {
	return !slices.ContainsFunc(e.uses, func(u use) bool { return !u.program.NoFile })
}

// variants returns one option for each distinct help text among o and its twins, the fields with the same name. In a
// program that includes several services, each service can have its own text. If the program itself declares the
// option with a text that no service has, that text replaces theirs.
func (o *option) variants() []*option {
	found := []*option{o}
	textIsFromService := o.included
	for _, twin := range o.twins {
		textIsFromService = textIsFromService || twin.usage == o.usage
		if !slices.ContainsFunc(found, func(known *option) bool { return known.usage == twin.usage }) {
			found = append(found, twin)
		}
	}

	if !textIsFromService {
		return found[:1]
	}
	return found
}

// longestDefault is the number of characters that the column of defaults has room for.
const longestDefault = 40

func (e *entry) row() string {
	defaults := e.byProgram(func(o *option) string { return display.CodeSpan(o.shown()) })
	meanings := e.meanings()

	switch {
	case e.uses[0].option.mustBeStated(): // programs reject its open default wherever that would matter
		defaults = "**required**"
	case slices.ContainsFunc(e.uses, func(u use) bool { return len(u.option.shown()) > longestDefault }):
		meanings += "<br>**Default:** " + defaults
		defaults = "see Meaning"
	}
	return display.TableRow(e.spellings(), e.programs(everywhere), defaults, meanings)
}

func everywhere(use) bool { return true }

// programs lists the programs whose option meets a condition.
func (e *entry) programs(condition func(use) bool) string {
	var names []string
	for _, u := range e.uses {
		if condition(u) {
			names = append(names, u.program.Name)
		}
	}
	return strings.Join(slices.Compact(names), ", ")
}

func (e *entry) spellings() string {
	return fmt.Sprintf("`%s`<br>`--%s`<br>`%s`", e.uses[0].option.key, e.name, envName(e.name))
}

func (e *entry) meanings() string {
	text := e.byProgram((*option).description)
	switch reloading := e.programs(func(u use) bool { return u.option.reload == reloadAll }); reloading {
	case "":
		return text
	case e.programs(everywhere):
		return "**Reloadable.** " + text
	default:
		return "**Reloadable** in " + reloading + ".<br>" + text
	}
}

// byProgram returns a text once if it is the same for all programs, and otherwise each text with its programs.
func (e *entry) byProgram(text func(*option) string) string {
	var distinct []string
	for _, u := range e.uses {
		if !slices.Contains(distinct, text(u.option)) {
			distinct = append(distinct, text(u.option))
		}
	}
	if len(distinct) == 1 {
		return distinct[0]
	}

	var lines []string
	for _, value := range distinct {
		programs := e.programs(func(u use) bool { return text(u.option) == value })
		if value == "" {
			value = "empty"
		}
		lines = append(lines, "*"+programs+":* "+value)
	}
	return strings.Join(lines, "<br>")
}

// meaning returns the description of the option, and whether it is reloadable.
func (o *option) meaning() string {
	if o.reload == reloadAll {
		return "**Reloadable.** " + o.description()
	}
	return o.description()
}

// description returns the help text as Markdown.
func (o *option) description() string {
	text := withKeys(display.Markdown(o.usage))
	if o.isTable() {
		text += fmt.Sprintf(" ([keys of an element](#the-keys-of-%s))", o.key)
	}
	return text
}

// withKeys spells the options in a help text as the keys of a file.
func withKeys(usage string) string {
	return regexp.MustCompile(`[\w-]+`).ReplaceAllStringFunc(usage, func(word string) string {
		if key := snake(word); key != word && slices.Contains(strings.Fields(fleetKeys), key) {
			return display.CodeSpan(key)
		}
		return word
	})
}
