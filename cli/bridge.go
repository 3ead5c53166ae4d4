package cli

import (
	"context"
	"fmt"
	"io"
	"net"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

func bridgeCommand() *cli.Command {
	return &cli.Command{
		Name: "bridge", Usage: "open a local port to another member's IPFS API", ArgsUsage: "NAME",
		Description: "Kubo's clients can then use that member's data until you press Ctrl-C. The\n" +
			"member must allow it first: pinfold token add NOTE --peer YOUR-NAME --scope read\n\n" +
			"Example: pinfold bridge bob\n" +
			"         ipfs --api /ip4/127.0.0.1/tcp/9195 cat CID",
		Flags:  []cli.Flag{&cli.StringFlag{Name: "listen", Value: "127.0.0.1:9195", DefaultText: "127.0.0.1:9195", Usage: "listen on this local `ADDRESS`; port 0 stands for any free port"}},
		Action: withPeer(bridge),
	}
}

func bridge(c *cli.Context, running *client.Client) error {
	name := c.Args().First()
	id, err := memberNamed(c, running, name)
	if err != nil {
		return err
	}

	listen, err := loopback(c.String("listen"))
	if err != nil {
		return err
	}
	defer listen.Close()

	dial := func(ctx context.Context) (io.ReadWriteCloser, error) { return running.Tunnel(ctx, id) }
	probe, err := dial(c.Context) // if the member is offline, report this now and not at the first connection
	if err != nil {
		return err
	}

	_ = probe.Close()
	at := listen.Addr().(*net.TCPAddr)
	text := fmt.Sprintf("connected to the IPFS API of %s; use it with: ipfs --api /ip4/127.0.0.1/tcp/%d COMMAND\nCtrl-C ends the connection.", name, at.Port)
	if err := printResult(c, map[string]string{"listen": at.String(), "peer": id.String()}, text); err != nil {
		return err
	}
	return forward(c.Context, listen, dial, c.App.ErrWriter)
}

// loopback refuses addresses where other machines could use this peer's permissions.
func loopback(addr string) (net.Listener, error) {
	at, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, pinset.Invalid("--listen %q: want an address such as 127.0.0.1:9195", addr)
	}
	if !at.IP.IsLoopback() {
		return nil, pinset.Errorf(pinset.KindRefused, "--listen %s: other computers could then use the member's IPFS API with your permissions", addr).WithHint("use 127.0.0.1")
	}
	listen, err := net.ListenTCP("tcp", at)
	if err != nil {
		return nil, pinset.Errorf(pinset.KindConflict, "bridge: %w", err).WithHint("let pinfold choose a free port: pinfold bridge --listen 127.0.0.1:0 NAME")
	}
	return listen, nil
}

// forward connects each local connection to a member of the cluster, until ctx ends.
func forward(ctx context.Context, listen net.Listener, dial func(context.Context) (io.ReadWriteCloser, error), errs io.Writer) error {
	defer context.AfterFunc(ctx, func() { _ = listen.Close() })()
	for {
		near, err := listen.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("accept: %w", err)
		}

		go func() {
			defer near.Close()
			far, err := dial(ctx)
			if err != nil {
				if ctx.Err() == nil {
					printProblem(errs, "warning", pinset.Message(err))
				}
				return
			}

			shut := func() { _, _ = near.Close(), far.Close() }
			defer shut()
			defer context.AfterFunc(ctx, shut)()
			go func() {
				defer shut()
				_, _ = io.Copy(near, far)
			}()
			_, _ = io.Copy(far, near)
		}()
	}
}
