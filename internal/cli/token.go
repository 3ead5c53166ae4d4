package cli

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/frontend/dav"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func tokenCommand() *cli.Command {
	return &cli.Command{
		Name: "token", Usage: "manage access tokens for the proxy and the other APIs",
		Description: "A token gives access to the REST API and to the IPFS API:\n" +
			"  pinfold --api HOST:9094 --token TOKEN COMMAND\n" +
			"  ipfs --api /dns4/HOST/tcp/9095 --api-auth bearer:TOKEN COMMAND",
		Subcommands: []*cli.Command{{
			Name: "add", Usage: "create a token and print it", ArgsUsage: "NOTE",
			Description: "Copy the token now, because it is not shown again. NOTE reminds you what it is\n" +
				"for. Scopes:\n" +
				"  read    read data and lists\n" +
				"  pin     pin and unpin\n" +
				"  add     add files\n" +
				"  files   use `ipfs files`\n" +
				"  gc      delete unpinned data\n" +
				"  admin   everything\n\n" +
				"With --dav, the token opens the files in a file manager, and can only read.\n\n" +
				"With --psa, it is for `ipfs pin remote` and IPFS Desktop. Its items belong\n" +
				"to the owner NOTE, and it sees no others.\n\n" +
				"Example: pinfold token add website --scope read --scope pin",
			Flags: []cli.Flag{
				&cli.StringSliceFlag{Name: "scope", Aliases: []string{"s"}, Usage: "allow `SCOPE`; can be repeated"},
				&cli.BoolFlag{Name: "dav", Usage: "allow only reading over WebDAV, and print how to use it"},
				&cli.BoolFlag{Name: "psa", Usage: "allow only the Pinning Service API, and print how to use it"},
				&cli.StringFlag{Name: "quota", Usage: "with --psa, allow items of this `SIZE` in total, as in 10GB", DefaultText: "no limit"},
				&cli.StringFlag{Name: "owner", Usage: "allow only items of `OWNER`"},
				&cli.StringFlag{Name: "prefix", Usage: "allow changes only to items whose name begins with `TEXT`"},
				expiryFlag(0, "never", "expire after this `TIME`, as in 30d"),
				&cli.StringFlag{Name: "secret", Usage: "use this `SECRET`, in the form bearer:TEXT or basic:USER:TEXT", EnvVars: []string{"PINFOLD_TOKEN_SECRET"}},
			},
			Action: withPeer(tokenAdd),
		}, {
			Name: "ls", Usage: "list all tokens",
			Action: withPeer(tokenList),
		}, {
			Name: "rm", Usage: "revoke tokens", ArgsUsage: "ID [ID …]",
			Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
				for _, id := range c.Args().Slice() {
					if err := running.RevokeToken(c.Context, id); err != nil {
						return err
					}
					if err := printResult(c, map[string]string{"removed": id}, "revoked "+id); err != nil {
						return err
					}
				}
				return nil
			}),
		}},
	}
}

func tokenAdd(c *cli.Context, running *restclient.Client) error {
	t, err := tokenRights(c)
	if err != nil {
		return err
	}

	d := c.Duration("expire-in")
	if c.IsSet("expire-in") {
		if d <= 0 {
			return pinset.Invalid("--expire-in %s: want a time greater than 0", pinset.FormatDuration(d))
		}
		t.Expires = time.Now().Add(d).UTC().Truncate(time.Second)
	}

	var phone api.PhoneAccess
	if c.Bool("dav") { // ask first, because an error must not hide a token that exists
		if phone, err = running.Get(c.Context, api.GetPhoneAccess); err != nil {
			return err
		}
	}

	made, err := running.AddToken(c.Context, t, secretOption(c, "secret", "PINFOLD_TOKEN_SECRET"))
	if err != nil {
		return err
	}
	defer printTokenNotes(c, made.Token)

	if c.Bool("dav") {
		return printResult(c, made, davText(dav.AccessOf(made, phone)))
	}
	if c.Bool("psa") {
		return printResult(c, made, pinningServiceText(made.PinningService()))
	}
	return printResult(c, made, cmp.Or(made.Text, "created token "+made.ID))
}

// printTokenNotes says when a token ends, and what its limits leave open.
func printTokenNotes(c *cli.Context, t api.Token) {
	printEnd(c, "the token", t.Expires)

	var notes []string
	switch reads := slices.Contains(t.Scopes, string(pinset.ScopeRead)); {
	case reads && t.Owner != "":
		notes = append(notes, "the token lists only the items of "+t.Owner+", but it can still read any CID that it knows")
	case reads && t.NamePrefix != "":
		notes = append(notes, "the prefix limits only changes, so the token can read all items")
	case !t.Expires.IsZero() && slices.Contains(t.Scopes, string(pinset.ScopeAdmin)):
		notes = append(notes, "until then, it can make tokens and invites that last longer")
	}
	if !c.Bool("json") {
		printNotes(c.App.ErrWriter, notes)
	}
}

// tokenRights returns a token with the scopes, the owner and the limits that the flags give.
func tokenRights(c *cli.Context) (t api.Token, err error) {
	t.Note = c.Args().First()
	switch {
	case c.Bool("dav") && (c.IsSet("scope") || c.IsSet("psa")):
		return t, pinset.Invalid("token add: --dav cannot be combined with --scope or --psa").WithHint("%s", pinset.DoTokenAdd.With("--dav", pinset.Name(t.Note)))
	case c.Bool("dav"):
		t = dav.Token(t.Note)
	case c.Bool("psa") && c.IsSet("scope"):
		return t, pinset.Invalid("token add: --psa cannot be combined with --scope").WithHint("%s", pinset.DoTokenAdd.With("--psa", pinset.Name(t.Note)))
	case c.Bool("psa"):
		t = api.PinningToken(t.Note, 0)
	case !c.IsSet("scope"):
		return t, pinset.Invalid("token add: --scope is missing").WithHint("%s", pinset.DoTokenAdd.With(pinset.Name(t.Note), "--scope", "read", "--scope", "pin"))
	default:
		t.Scopes = strings.Split(strings.Join(c.StringSlice("scope"), ","), ",")
	}

	t.Owner = cmp.Or(c.String("owner"), t.Owner)
	t.NamePrefix = c.String("prefix")
	if c.IsSet("quota") {
		if t.Quota, err = pinset.ParseTypedSize(c.String("quota")); err != nil || t.Quota == 0 {
			return t, pinset.Invalid("--quota %s: want a size greater than 0, as in 10GB", c.String("quota"))
		}
	}
	return t, nil
}

func pinningServiceText(p api.PinningService) string {
	text := "Copy the token now, because it is not shown again. For Kubo, type:\n\n  " + p.Command() + "\n\n" +
		"In IPFS Desktop, open Settings > Pinning Services > Add Service > Custom:\n\n" +
		"  Nickname             " + p.Nickname + "\n  API endpoint         " + p.Endpoint + "\n  Secret access token  " + p.Secret
	if p.IsLocal() {
		text += "\n\nThis address works only on the computer where pinfold runs. For others, see\n" + pinset.Document("guide/pinning-service.md")
	}
	return text
}

func davText(a dav.Access) string {
	lines := []string{
		"Copy the password now, because it is not shown again. It can only read.", "",
		"  Address      " + a.URL,
		"  User name    " + a.User,
		"  Password     " + a.Password, "",
		"  Finder       Go > Connect to Server, then the address",
		"  Explorer     This PC > Map network drive, then the address. Windows sends a",
		"               password only over https, unless BasicAuthLevel is 2 in its registry",
		"  GNOME Files  Network or Other Locations, then " + a.GNOME(), "",
		"For rclone, type:", "",
		"  " + strings.Join(a.Rclone(), "\n  "),
	}

	switch {
	case a.NetworkURL != "":
		lines = append(lines, "", "Other devices in your network use "+a.NetworkURL, "The SHA-256 fingerprint of its certificate is", a.Fingerprint)
	case a.IsLocal():
		lines = append(lines, "", "This address works only on the computer where pinfold runs. For other devices, run",
			"`pinfold web`, and choose This computer > Set up a phone.")
	}
	return strings.Join(lines, "\n")
}

func tokenList(c *cli.Context, running *restclient.Client) error {
	all, err := running.Tokens(c.Context)
	if err != nil {
		return err
	}

	return show(c, all, func(c *cli.Context, all []api.Token) {
		t := newTable(c, "ID", "NOTE", "EXPIRES", "ALLOWS")
		for _, k := range all {
			expires := "never"
			if !k.Expires.IsZero() {
				expires = ago(k.Expires)
			}
			t.Row(k.ID, k.Note, expires, allowed(k))
		}
		t.Flush()
	})
}

func allowed(t api.Token) string {
	text := strings.Join(t.Scopes, " ")
	if t.Owner != "" {
		text += ", items of " + t.Owner
	}
	if t.Quota > 0 {
		text += ", up to " + pinset.FormatSize(t.Quota)
	}
	if t.NamePrefix != "" {
		text += ", changes only items named " + t.NamePrefix + "*"
	}
	return text
}
