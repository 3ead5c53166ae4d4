package inprocess_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/inprocess"
)

// Another module cannot import internal packages, so each of their types needs an alias.
func TestOtherModulesCanNameAllTypes(t *testing.T) {
	aliases := []reflect.Type{reflect.TypeFor[api.Finding](), reflect.TypeFor[api.Severity](), reflect.TypeFor[api.ProblemState]()}
	seen := map[reflect.Type]bool{}
	var check func(reflect.Type, string)
	check = func(ty reflect.Type, path string) {
		isForeign := ty.PkgPath() != "" && !strings.Contains(ty.PkgPath(), "/pinfold/") && ty.PkgPath() != "iter"
		if seen[ty] || isForeign {
			return
		}
		seen[ty] = true
		if strings.Contains(ty.PkgPath(), "/internal/") && !slices.Contains(aliases, ty) {
			t.Errorf("%s has the internal type %s; add an alias to package api", path, ty)
		}

		switch ty.Kind() {
		case reflect.Map:
			check(ty.Key(), path)
			check(ty.Elem(), path)
		case reflect.Pointer, reflect.Slice, reflect.Array:
			check(ty.Elem(), path)
		case reflect.Struct:
			for f := range ty.Fields() {
				if f.IsExported() && f.Tag.Get("json") != "-" { // a client never gets the other fields
					check(f.Type, path+"."+f.Name)
				}
			}
		case reflect.Func:
			for in := range ty.Ins() {
				check(in, path)
			}
			for out := range ty.Outs() {
				check(out, path)
			}
		}
	}

	for _, value := range []any{&client.Client{}, &inprocess.Peer{}, &allocation.View{}, &allocation.Balancer{}} {
		for m := range reflect.TypeOf(value).Methods() {
			check(m.Type, m.Name)
		}
	}
	for _, function := range []any{inprocess.Start, allocation.NewView, allocation.ItemOf} {
		check(reflect.TypeOf(function), "a function")
	}
}
