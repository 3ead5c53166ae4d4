package client_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing/fstest"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api/client"
)

// index knows the names of all items.
type index struct {
	mu   sync.Mutex
	pins map[cid.Cid][]client.Pin
}

// follow keeps the index up to date until the watch ends. It calls ready each time that it has a whole list.
func (ix *index) follow(ctx context.Context, c *client.Client, ready func()) error {
	var next map[cid.Cid][]client.Pin // searches use the old list until this one is complete
	for change, err := range c.Watch(ctx) {
		if err != nil {
			return err
		}

		ix.mu.Lock()
		switch {
		case change.Reset:
			next = map[cid.Cid][]client.Pin{}
		case change.Synced:
			ix.pins = next
			ready()
		case len(change.Pins) == 0:
			delete(next, change.CID)
		default:
			next[change.CID] = change.Pins
		}
		ix.mu.Unlock()
	}
	return nil
}

// search returns the path and the name of each item whose name contains the text.
func (ix *index) search(text string) (found []string) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for id, pins := range ix.pins {
		for _, p := range pins {
			if strings.Contains(strings.ToLower(p.Name), strings.ToLower(text)) {
				found = append(found, fmt.Sprintf("/items/%s/ %s", id, p.Name))
			}
		}
	}
	slices.Sort(found)
	return found
}

func (ix *index) has(id cid.Cid) bool {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	return ix.pins[id] != nil
}

func handler(c *client.Client, ix *index) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /search", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		fmt.Fprintln(w, strings.Join(ix.search(r.FormValue("q")), "\n"))
	})

	mux.HandleFunc("GET /items/{cid}/", func(w http.ResponseWriter, r *http.Request) {
		id, err := cid.Decode(r.PathValue("cid"))
		if err != nil || !ix.has(id) { // the peer would search the IPFS network for any other CID
			http.NotFound(w, r)
			return
		}

		w.Header().Set("Content-Security-Policy", "sandbox") // any member can add a page with scripts
		files := http.FileServerFS(c.FS(r.Context(), id))
		http.StripPrefix("/items/"+r.PathValue("cid"), files).ServeHTTP(w, r)
	})
	return mux
}

// This program is a web site for a cluster. It keeps a search index of the items' names, and serves their files.
func Example_searchIndex() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	c := client.New(os.Getenv("PINFOLD_API"), os.Getenv("PINFOLD_TOKEN"))
	defer c.Close()

	zine := fstest.MapFS{"editorial.txt": {Data: []byte("We are back!\n")}}
	if _, err := c.AddFS(ctx, zine, client.Options{Name: "Fanzine 12"}); err != nil {
		log.Fatal(err)
	}

	ix := &index{}
	ready := make(chan struct{})
	go func() {
		err := ix.follow(ctx, c, sync.OnceFunc(func() { close(ready) }))
		if ctx.Err() == nil {
			log.Fatal(err)
		}
	}()
	<-ready

	site := httptest.NewServer(handler(c, ix)) // a real program calls http.ListenAndServe
	defer site.Close()

	path, name, _ := strings.Cut(get(site.URL+"/search?q=zine"), " ")
	fmt.Print(name, get(site.URL+path+"editorial.txt"))
	cancel()
	// Output:
	// Fanzine 12
	// We are back!
}

func get(url string) string {
	response, err := http.Get(url)
	if err != nil {
		log.Fatal(err)
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err != nil {
		log.Fatal(err)
	}
	return string(body)
}
