// Package client lets a Go program keep data in a pinfold cluster. It talks to one peer, which
// is either a running pinfold (see [New]) or a part of your program (see package inprocess).
//
//	c := client.New("127.0.0.1:9094", token)
//	id, err := c.Add(ctx, strings.NewReader("buy milk"), client.Options{Name: "note", Copies: 2})
//	err = c.Wait(ctx, id) // until two members have it
//
// An item is a file or a folder, and its CID is computed from its content. A [Pin] tells the
// cluster to keep an item. Every peer has the list of all pins, the pinset, which [Client.Watch] follows.
// [Client.Open] and [Client.FS] read an item, whichever members hold it.
//
// # Tokens
//
// Over TCP, the peer needs a token. Each method names the scope that it needs:
//
//	pinfold token add my-program --scope read --scope pin --scope add
//
// A CID can have one pin for each owner. "Your pin" is that of the owner in your token. Most tokens name
// none, and so share their pins with each other, with the other members and with the command line. A followed folder
// or a list has an owner of its own, and so has a second item that the command line adds with the same content.
//
// # Errors
//
// Test errors with [errors.Is]. Their texts are for people, and so is their [Hint]. Besides the errors that it
// names, each method can return [ErrUnavailable], [ErrNotAllowed], and an error that wraps that of its context.
// Only [Client.Watch] tries again by itself.
//
// # Stability
//
// Other modules can rely on all of this package. Structs can get new fields, so use field names in literals.
// There can be new methods, and new values of [State] and [Role].
package client
