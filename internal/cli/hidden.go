package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// hiddenFlag returns the value of --hidden, or nil if the user has not chosen.
func hiddenFlag(c *cli.Context) *bool {
	if !c.IsSet("hidden") && !c.Bool("like-ipfs") || c.Bool("no-secrets") {
		return nil
	}
	return new(c.Bool("hidden"))
}

func checkHiddenFlags(c *cli.Context) error {
	if c.Bool("no-secrets") && c.IsSet("hidden") {
		return pinset.Invalid("give either --hidden or --no-secrets")
	}
	return nil
}

// folderQuestions has the end of each question that the cause of an error stands for.
var folderQuestions = map[pinset.Cause]string{
	pinset.ErrHiddenFiles:       "Store them, except for secrets?",
	pinset.ErrSecrets:           "Store that all the same?",
	pinset.ErrMayBePrivate:      "Store them all the same? With no, they stay out.",
	pinset.ErrOtherFolder:       "Continue that item with this folder?",
	pinset.ErrOthersFiles:       "Make it without them? The older versions keep them.",
	pinset.ErrUnknownFiles:      "Leave them out of the new version? The older ones keep them.",
	pinset.ErrClosedWithdrawals: "Go on without the key?",
	pinset.ErrRiskyFiles:        "Save these, too?",
	pinset.ErrLacksPins:         "Pin them there again? With no, they count as removed.",
}

// askAboutFolder returns the user's answer if an error is one of folderQuestions. It returns any other
// error, and that one if nobody answers.
func askAboutFolder(c *cli.Context, err error) (yes bool, _ error) {
	cause, _ := errors.AsType[pinset.Cause](err)
	if folderQuestions[cause] == "" || asker(c) == nil {
		return false, err
	}
	fmt.Fprintf(c.App.ErrWriter, "%s.\n%s [y/N] ", wrap(oneLine(pinset.Message(err)), 0), folderQuestions[cause])
	answer, ok := readAnswer(c)
	if !ok {
		return false, err
	}
	return strings.EqualFold(answer, "y") || strings.EqualFold(answer, "yes"), nil
}

// answerFor asks the question in the peer's refusal of a request, and changes the request. It returns nil if that is to be sent again.
func answerFor(c *cli.Context, r *follow.SourceRequest, refusal error) error {
	yes, err := askAboutFolder(c, refusal)
	switch {
	case err != nil:
		return err
	case errors.Is(refusal, pinset.ErrLacksPins):
		r.Repin = &yes
	case errors.Is(refusal, pinset.ErrMayBePrivate) && r.KeptBack != nil: // an answer does not help
		return refusal
	case errors.Is(refusal, pinset.ErrMayBePrivate):
		r.KeptBack = &yes
	case errors.Is(refusal, pinset.ErrSecrets):
		r.Secrets = &yes
	case errors.Is(refusal, pinset.ErrHiddenFiles) && yes:
		r.Folder.KeepHidden = true
	case errors.Is(refusal, pinset.ErrHiddenFiles):
		r.Folder.Hidden = new(false)
	case errors.Is(refusal, pinset.ErrClosedWithdrawals) && yes:
		r.WithoutWithdrawals = true
	case errors.Is(refusal, pinset.ErrClosedWithdrawals):
		return refusal
	case !yes:
		return pinset.Errorf(pinset.KindRefused, "nothing has changed").WithHint("to follow the folder as a new item, choose another name with --name")
	default:
		r.NewVersion = true
	}
	return nil
}

// settleHidden asks about the secrets and the hidden files of the inputs where that is needed.
func (ins inputs) settleHidden(c *cli.Context, running *restclient.Client, last func(input) *folder.Version) error {
	for _, in := range ins {
		if in.isStdin() {
			continue
		}
		if err := in.settlePrivate(c, last(in)); err != nil {
			return err
		}
		if !in.tree.HasHidden() || in.hasOneReader() || hiddenFlag(c) != nil || c.Bool("no-secrets") || c.Bool("only-hash") {
			continue
		}

		self, _ := running.Self(c.Context) // after an error, strangers count as readers
		if doubt := in.tree.CheckHidden(!self.MembersOnly && in.private == nil, last(in)); doubt != nil {
			keep, err := askAboutFolder(c, doubt)
			if err != nil {
				return err
			}
			if !keep {
				in.tree.DropHidden()
			}
		}
	}
	return nil
}

// settlePrivate asks about the private entries that the last version lacks.
func (in input) settlePrivate(c *cli.Context, last *folder.Version) error {
	private := in.tree.Private()
	if len(private) == 0 || c.Bool("only-hash") && !c.Bool("no-secrets") {
		return nil
	}

	if !c.Bool("no-secrets") {
		hasNewReader := in.private != nil && in.private.HasNew
		if lacking, err := last.Lacks(private); err == nil && !hasNewReader { // otherwise all count as new
			private = lacking
		}
		if len(private) == 0 {
			return nil
		}
		if keep, err := askAboutFolder(c, in.tree.PrivateError(private, in.private != nil)); keep || err != nil {
			return err
		}
	}

	in.declined = private
	in.tree.DropPrivate(private)
	return pinset.Wrap(pinset.KindRefused, in.tree.Err(), "nothing was added")
}

// unchosenError returns an error if the inputs have data that was left out although nobody has chosen that.
// People delete the original after `add --wait`.
func (ins inputs) unchosenError(c *cli.Context, omitted []folder.Omission) error {
	declined := 0
	for _, in := range ins {
		declined += len(in.declined)
	}

	for _, o := range omitted {
		if c.String("wait") != "" && o.Reason.IsKeptBack() {
			return pinset.Errorf(pinset.KindConflict, "keep the original, because pinfold has %s", o.Text).WithHint("%s", o.Todo)
		}

		isChosen := o.Reason == folder.Secret && (c.Bool("no-secrets") || o.Count == declined)
		if c.String("wait") == "" || isChosen || o.Reason != folder.Secret && o.Reason != folder.Own {
			continue
		}

		hint := "to do without them, name them with --ignore"
		if o.Reason == folder.Secret {
			hint = "to store them, add --hidden. To do without them, add --no-secrets"
		}
		return pinset.Errorf(pinset.KindConflict, "keep the original, because pinfold has %s", o.Text).WithHint("%s", hint)
	}
	return nil
}
