package pinset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/text/shell"
)

// Action is something that a user can do about a problem. The terminal prints a command for it, and
// the web page shows a link if it can do the same.
type Action struct {
	Kind   ActionKind `json:"kind"`             // beginning of the command, such as "peers evict"
	Args   []string   `json:"args,omitempty"`   // the rest of the command, as it is typed; a word in capitals is for the user to fill in
	Remote bool       `json:"remote,omitempty"` // whether it is done on another computer, usually by somebody else
}

// Name is an argument of a command that is never a flag, whatever it looks like.
type Name string

// With returns an action of this kind. It formats each argument as fmt.Sprint does, and quotes it for a
// shell if it needs that, unless it has the type shell.Text.
//
// Only the flags in actionFlags are flags. If another argument begins with a dash, "--" ends the flags.
// For a kind that has flags, pass a text from outside the program as a Name, or through shell.Quote.
func (k ActionKind) With(args ...any) Action {
	var all, flags, names []string
	isValue := false
	for _, arg := range args {
		word := fmt.Sprint(arg)
		if _, isShell := arg.(shell.Text); !isShell {
			word = shell.Word(word)
		}
		all = append(all, word)

		_, isName := arg.(Name)
		takesValue, isFlag := actionFlags[k][word]
		if isValue || isFlag && !isName {
			flags = append(flags, word)
			isValue = takesValue && !isValue
		} else {
			names = append(names, word)
		}
	}

	if k.takesNames() && slices.ContainsFunc(names, beginsWithDash) {
		all = slices.Concat(flags, []string{"--"}, names)
	}
	return Action{Kind: k, Args: all}
}

// takesNames reports whether the arguments follow a complete subcommand of pinfold.
func (k ActionKind) takesNames() bool {
	return k != DoOtherProgram && k != DoPolicySetReplication && !beginsWithDash(string(k))
}

func beginsWithDash(word string) bool { return strings.HasPrefix(strings.TrimLeft(word, `"'`), "-") }

// At returns the action for the peer that a program such as "pinfold --dir DIR" selects. An action
// stays as it is if it selects a peer itself, or is for another computer or program.
func (a Action) At(program string) Action {
	options, selects := strings.CutPrefix(program, "pinfold ")
	command, isOurs := strings.CutPrefix(a.String(), "pinfold ")
	isFixed := a.Remote || !isOurs || beginsWithDash(command)
	if !selects || isFixed {
		return a
	}

	flag, rest, _ := strings.Cut(options, " ")
	return Action{Kind: ActionKind(flag), Args: []string{rest, command}}
}

// Elsewhere returns an action without arguments that is done on another computer.
func (k ActionKind) Elsewhere() Action { return k.With().Elsewhere() }

// Elsewhere returns the same action for another computer, where this one's --dir and --cluster
// would be wrong.
func (a Action) Elsewhere() Action {
	a.Remote = true
	return a
}

// String returns the command for the action.
func (a Action) String() string {
	switch a.Kind {
	case DoOtherProgram:
		return strings.Join(a.Args, " ")
	case DoPolicySetReplication:
		return "pinfold policy set replication=" + strings.Join(a.Args, "")
	case DoConfirmRole:
		return "repeat the command with --yes"
	}
	return strings.Join(append([]string{"pinfold", string(a.Kind)}, a.Args...), " ")
}

// Todo tells the user what to do about a problem. Make one with Advise.
type Todo struct {
	Advice  string   `json:"advice,omitempty"`  // what the user can do, as the terminal prints it
	Actions []Action `json:"actions,omitempty"` // the commands in the advice, in their order
}

// Advise formats advice like fmt.Sprintf, and keeps the actions among the arguments. These can be
// of type Action, ActionKind or Todo. For an action, %s prints its command, and %q prints it
// between backticks, which suits the middle of a sentence.
func Advise(format string, args ...any) Todo {
	if false {
		_ = fmt.Sprintf(format, args...) // lets go vet check the callers
	}

	var t Todo
	printed := make([]any, len(args))
	for i, arg := range args {
		switch arg := arg.(type) {
		case ActionKind:
			printed[i] = collector{arg.With(), &t.Actions}
		case Action, Todo:
			printed[i] = collector{arg, &t.Actions}
		default:
			printed[i] = arg
		}
	}

	t.Advice = fmt.Sprintf(format, printed...)
	return t
}

// collector prints an Action or a Todo, and notes the actions in the order in which it prints them.
type collector struct {
	value   any
	actions *[]Action
}

func (c collector) Format(f fmt.State, verb rune) {
	var text string
	switch v := c.value.(type) {
	case Action:
		text = v.String()
		*c.actions = append(*c.actions, v)
	case Todo:
		text = v.Advice
		*c.actions = append(*c.actions, v.Actions...)
	}

	if verb == 'q' {
		text = "`" + text + "`"
	}
	_, _ = f.Write([]byte(text))
}

// Or returns t, or the given advice if t is empty.
func (t Todo) Or(format string, args ...any) Todo {
	if t.Advice != "" {
		return t
	}
	return Advise(format, args...)
}

// At returns the advice with each of its commands as Action.At makes it.
func (t Todo) At(program string) Todo {
	var out Todo
	rest := t.Advice
	for _, a := range t.Actions {
		before, after, _ := strings.Cut(rest, a.String())
		out.Advice += before + a.At(program).String()
		out.Actions = append(out.Actions, a.At(program))
		rest = after
	}
	out.Advice += rest
	return out
}

// Split returns the text before each action, and then the text after the last one. The backticks
// around a command belong to neither.
func (t Todo) Split() []string {
	var texts []string
	rest := t.Advice
	for _, a := range t.Actions {
		before, after, _ := strings.Cut(rest, a.String())
		texts = append(texts, strings.TrimSuffix(before, "`"))
		rest = strings.TrimPrefix(after, "`")
	}
	return append(texts, rest)
}
