package cli

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// `pinfold add` shows its inputs to package guard before it sends anything, and asks one question for all of them.

// guardJob is an input with its item.
type guardJob struct {
	input
	item   privacy.JobItem
	newest *folder.Version

	reply    guard.Reply
	findings []guard.Finding
}

func hasPeerHere(c *cli.Context) bool { return c.String("api") == "" }

func saysPlain(c *cli.Context) bool { return c.IsSet("private") && !c.Bool("private") }

// knownHere returns what this computer knows of private files. Without a data directory, that is nothing.
func knownHere(c *cli.Context) guard.Known {
	dir, err := givenDirectory(c)
	if err != nil || !disk.Exists(string(dir.Home())) {
		return guard.Known{}
	}
	return daemon.PrivatePaths(dir).Known
}

// mountFlag returns the values of --mount as full paths.
func mountFlag(c *cli.Context) (paths []string, _ error) {
	for _, path := range *c.Generic("mount").(*patterns) {
		full, err := filepath.Abs(path)
		if err != nil {
			return nil, err
		}
		paths = append(paths, full)
	}
	return paths, nil
}

// keepBack takes out of the inputs what must stay on this computer. isChecked says that the peer need not judge them again.
func keepBack(c *cli.Context, running *restclient.Client, jobs []guardJob) (isChecked bool, err error) {
	hasStdin := slices.ContainsFunc(jobs, guardJob.isStdin)
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(j guardJob) bool { return j.isStdin() || j.tree.Err() != nil })
	if len(jobs) == 0 || c.Bool("only-hash") {
		return false, nil
	}

	hasRules, err := loadRules(c, running, jobs)
	if err != nil {
		return false, err
	}
	mounts, err := mountFlag(c)
	if err != nil {
		return false, err
	}

	var question guard.Question
	for i := range jobs {
		j := &jobs[i]
		j.reply = guard.Reply{IsPlain: saysPlain(c), CanAsk: asker(c) != nil}
		if j.reply.Mounts, err = guard.MountsBelow(j.path, mounts); err != nil {
			return false, err
		}
		if j.findings, err = j.tree.Inspect(c.Context, folder.Guard{Rules: j.rules, Reply: j.reply, Known: knownHere(c), Newest: j.newest}); err != nil {
			return false, err
		}
		question.Add(j.name, j.rules.Question(j.reply, j.findings))
	}

	var answer *bool
	if refusal := question.Err(); refusal != nil {
		yes, err := askAboutFolder(c, refusal)
		if err != nil {
			return false, err
		}
		if !yes && len(question.Unknown) > 0 { // nothing shows what to leave out
			return false, errNothingAdded
		}
		answer = &yes
	}

	for _, j := range jobs {
		j.reply.Answer = answer
		if err := j.settle(c); err != nil {
			return false, err
		}
	}
	return hasRules && !hasStdin, checkSomethingIsLeft(jobs)
}

var errNothingAdded = pinset.Errorf(pinset.KindRefused, "nothing was added")

// loadRules gives each job its rules, and reports whether these are the peer's. A peer elsewhere must learn nothing of
// this computer, and judges the upload by its own.
func loadRules(c *cli.Context, running *restclient.Client, jobs []guardJob) (hasRules bool, _ error) {
	if !hasPeerHere(c) {
		for _, j := range jobs {
			root, _ := j.newest.Root() // a token may be unable to read names, and the job then counts as the first
			*j.rules = guard.Rules{IsFirst: !root.Defined() || c.IsSet("to"), IsPrivate: j.private != nil}
			j.rules.Answers.HasSaidPlain = !j.rules.IsFirst
			if j.private != nil && j.private.HasOthers {
				j.rules.Readers = []string{"others"}
				j.rules.HasNewReader = j.private.HasNew
			}
		}
		return false, nil
	}

	request := privacy.Jobs{Owner: c.String("owner")}
	request.Private, _ = privateChoice(c)
	for _, j := range jobs {
		request.Items = append(request.Items, j.item)
	}
	encoded, err := running.Call(c.Context, privacy.GetRules, api.BodyOf(request))
	if err != nil {
		return false, err
	}
	all, err := encoded.Decode[privacy.JobRules]()
	if err != nil {
		return false, err
	}

	for _, i := range all.Closed {
		if err := jobs[i].confirmWithoutChoices(c); err != nil {
			return false, err
		}
	}
	for i, j := range jobs {
		*j.rules = all.Each[i]
		j.rules.Shared = all.Shared
		if j.pathInItem(c) != "" { // these have the paths in the item
			j.rules.Paths = nil
			j.rules.Answers = guard.Answers{HasSaidPlain: !j.rules.IsFirst, Edits: j.rules.Answers.Edits}
		}
	}
	return true, nil
}

func (j guardJob) settle(c *cli.Context) error {
	before := j.rules.TakenMounts()
	ruled, err := j.rules.Settle(j.findings, j.reply)
	if err != nil {
		return err
	}
	j.tree.KeepBack(ruled)

	if taken := slices.DeleteFunc(j.rules.TakenMounts(), func(at string) bool { return slices.Contains(before, at) }); len(taken) > 0 {
		printMounts(c, j.name, taken)
	}
	return nil
}

func printMounts(c *cli.Context, name string, paths []string) {
	printProblem(c.App.ErrWriter, "note", fmt.Sprintf("%q includes the other file systems at %s", name, pinset.NamePaths(paths, len(paths))))
}

// checkSomethingIsLeft refuses to make items, or versions, only of what the guard has left of them.
func checkSomethingIsLeft(jobs []guardJob) error {
	isGone := func(j guardJob) bool { return j.tree.Err() != nil || j.tree.IsEmptied() }
	if slices.ContainsFunc(jobs, func(j guardJob) bool { return !isGone(j) }) {
		return nil
	}

	first := jobs[0].tree
	why := first.Err()
	if why == nil {
		why = errors.New("pinfold has " + folder.Report(func(*folder.Tree) string { return jobs[0].name }, first)[0].Text)
	}
	return pinset.Wrap(pinset.KindRefused, why, "nothing was added")
}

// storeChoices tells the peer what the user has chosen for the items that were added.
func (all uploads) storeChoices(c *cli.Context, running *restclient.Client) error {
	if !hasPeerHere(c) || c.Bool("only-hash") {
		return nil
	}
	for _, u := range all {
		for _, item := range u.items {
			in := item.inputs[0]
			job := privacy.EndedJob{Item: item.NewName}
			if !in.isStdin() && in.tree.IsDir() && in.pathInItem(c) == "" {
				job.Path = []byte(in.path)
				job.Ignore = in.patterns
				job.Answers = privacy.Encode(in.rules.Answers)
			} else if !addsPrivate(c) {
				continue
			}

			ended, err := running.Call(c.Context, privacy.EndJob, api.BodyOf(job))
			if err != nil {
				return err
			}
			if ended.Text != "" {
				printProblem(c.App.ErrWriter, "warning", ended.Text)
			}
		}
	}
	return nil
}
