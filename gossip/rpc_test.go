package gossip

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

func TestProxyConnection(t *testing.T) {
	simulated(t, func(t *testing.T) {
		cluster, ps := startThree(t)
		alice, bob := ps[0], ps[1]
		cluster.addLink(cluster.keys[0])
		if _, err := alice.dialProtocol(t.Context(), bob.ID(), rpcProtocol); err == nil {
			t.Fatal("connected to a member without a proxy")
		}

		listen := bob.ListenProxy()
		heard := make(chan error, 1)
		go func() {
			c, err := listen.Accept()
			if err != nil {
				heard <- err
				return
			}
			if c.RemoteAddr().String() != alice.ID().String() || c.LocalAddr().String() != bob.ID().String() {
				heard <- errors.New("from " + c.RemoteAddr().String())
				return
			}
			_, err = io.Copy(c, c) // echo until alice closes
			heard <- errors.Join(err, c.Close())
		}()

		c, err := alice.dialProtocol(t.Context(), bob.ID(), rpcProtocol)
		if err != nil {
			t.Fatal(err)
		}

		for range 3 {
			if _, err := c.Write([]byte("hello")); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, 5)
			if _, err := io.ReadFull(c, got); err != nil || string(got) != "hello" {
				t.Fatalf("read %q, %v; want hello", got, err)
			}
		}

		_ = c.SetReadDeadline(time.Now().Add(-time.Second))
		_, err = c.Read(make([]byte, 1))
		if late, ok := errors.AsType[net.Error](err); !ok || !late.Timeout() {
			t.Errorf("read past its deadline: %v", err)
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		if err := <-heard; err != nil {
			t.Error(err)
		}
		if err := errors.Join(listen.Close(), listen.Close()); err != nil {
			t.Error(err)
		}
		if _, err := listen.Accept(); err == nil {
			t.Error("accepted a connection after the end")
		}
		if c, err := alice.dialProtocol(t.Context(), bob.ID(), rpcProtocol); err == nil { // libp2p may remember for a while that bob supports the protocol
			_, _ = c.Write([]byte("hello"))
			if _, err := c.Read(make([]byte, 1)); err == nil {
				t.Error("connected to a proxy that was closed")
			}
			_ = c.Close()
		}
	})
}

func TestProxyRefusesMemberWithoutLink(t *testing.T) {
	simulated(t, func(t *testing.T) {
		_, ps := startThree(t)
		alice, bob := ps[0], ps[1]
		proxy := bob.ListenProxy()
		defer proxy.Close()
		go echo(proxy)

		if err := tryProtocol(t.Context(), alice.host, bob.ID(), rpcProtocol, time.Minute); err == nil {
			t.Error("the member got an answer")
		}
	})
}
