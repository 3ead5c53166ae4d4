package cli

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"
)

// ManPages returns the manual in the format of man(7), by file name. pinfold.1 lists the
// commands. Each command has a page such as pinfold-pin.1, which includes its subcommands.
func ManPages() map[string]string {
	a := app(Streams{})
	pages := map[string]string{"pinfold.1": programPage(a)}
	for _, c := range a.Commands {
		if !c.Hidden {
			pages["pinfold-"+c.Name+".1"] = commandPage(c)
		}
	}
	return pages
}

func programPage(a *cli.App) string {
	p := newManPage("pinfold", a.Usage)
	p.synopsis("pinfold", "COMMAND [OPTIONS]")
	p.section("DESCRIPTION")
	p.text(a.Description + "\n\n`pinfold COMMAND --help` and `man pinfold-COMMAND` explain a command.")
	p.section("COMMANDS")
	category := ""
	for _, c := range a.Commands {
		if c.Hidden {
			continue
		}
		if c.Category != category {
			category = c.Category
			fmt.Fprintf(p, ".SS %s\n", roff(category))
		}
		p.item("pinfold-"+c.Name+"(1)", c.Usage)
	}

	p.section("OPTIONS")
	p.options(a.VisibleFlags())
	p.section("ENVIRONMENT")
	p.text("Each setting has a variable, such as PINFOLD_API_LISTEN for api.listen. `pinfold config show` lists the settings.")
	p.section("FILES")
	p.item("~/.pinfold", "the keys, the pinset and the data of the embedded IPFS node")
	p.item("~/.pinfold/config.toml", "the settings")
	p.section("EXIT STATUS")
	p.text(exitCodes)
	return p.String()
}

func commandPage(c *cli.Command) string {
	p := newManPage("pinfold-"+c.Name, c.Usage)
	p.synopsis("pinfold "+c.Name, argumentsOf(c)...)
	if c.Description != "" {
		p.section("DESCRIPTION")
		p.text(c.Description)
	}
	if flags := c.VisibleFlags(); len(flags) > 0 {
		p.section("OPTIONS")
		p.options(flags)
	}
	if len(c.Subcommands) > 0 {
		p.section("COMMANDS")
		p.commands("pinfold "+c.Name, c.Subcommands)
	}

	p.section("SEE ALSO")
	p.text("pinfold(1) lists the options for all commands, and the exit codes.")
	return p.String()
}

type manPage struct{ strings.Builder }

// newManPage begins a page. It has no date, so that releases are reproducible.
func newManPage(name, usage string) *manPage {
	p := &manPage{}
	fmt.Fprintf(p, ".TH %s 1 \"\" pinfold \"pinfold manual\"\n.nh\n.ad l\n.SH NAME\n%s \\- %s\n", roff(strings.ToUpper(name)), name, roff(usage))
	return p
}

func (p *manPage) section(title string) { fmt.Fprintf(p, ".SH %s\n", title) }

func (p *manPage) synopsis(command string, forms ...string) {
	p.section("SYNOPSIS")
	for i, arguments := range forms {
		if i > 0 {
			p.WriteString(".br\n")
		}
		fmt.Fprintf(p, "\\fB%s\\fR %s\n", roff(command), roff(arguments))
	}
}

func (p *manPage) item(name, text string) {
	fmt.Fprintf(p, ".TP\n\\fB%s\\fR\n\\&%s\n", roff(name), roff(text))
}

// text adds the paragraphs of a description. Those with examples or tables keep their lines.
func (p *manPage) text(text string) {
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		lines := `\&` + strings.ReplaceAll(roff(paragraph), "\n", "\n\\&") // otherwise, a line that begins with a dot is a request
		if strings.Contains(paragraph, "  ") || strings.HasPrefix(paragraph, "Example") {
			lines = ".nf\n" + lines + "\n.fi"
		}
		fmt.Fprintf(p, ".PP\n%s\n", lines)
	}
}

func (p *manPage) options(flags []cli.Flag) {
	for _, f := range flags {
		name, usage, _ := strings.Cut(f.String(), "\t")
		name, _, _ = strings.Cut(name, " [ ") // urfave/cli v2.27.7 writes the name of a repeatable flag twice
		p.item(name, strings.TrimSuffix(usage, " (default: false)"))
	}
}

func (p *manPage) commands(parent string, commands []*cli.Command) {
	for _, c := range commands {
		if c.Hidden {
			continue
		}
		name := parent + " " + c.Name
		fmt.Fprintf(p, ".SS %s\n", roff(strings.TrimSpace(name+" "+argumentsOf(c)[0])))
		p.text(strings.TrimSpace(strings.ToUpper(c.Usage[:1]) + c.Usage[1:] + ".\n\n" + c.Description))
		p.options(c.VisibleFlags())
		p.commands(name, c.Subcommands)
	}
}

// roff escapes the characters that man would change, so that users can copy commands.
var roff = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, `"`, `\(dq`, "~", `\(ti`, "^", `\(ha`, "…", "...").Replace
