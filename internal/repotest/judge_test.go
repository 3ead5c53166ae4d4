package repotest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"
)

const (
	judgeDir    = "internal/cluster/status/judge"
	answersFile = "pinset/answer.go" // declares the states and the verdicts
)

// TestOnlyTheJudgeMakesAnswers lets other code compare and print states and verdicts, but not choose one.
func TestOnlyTheJudgeMakesAnswers(t *testing.T) {
	names := readAnswerNames(t)
	for _, s := range sources(t) {
		forTests := s.test || strings.HasSuffix(s.dir, "test")
		if forTests || s.dir == judgeDir || s.path == answersFile {
			continue
		}
		for _, n := range names.madeIn(s.tree) {
			t.Errorf("%s:%d: this makes a state or a verdict; ask package judge", s.path, s.line(n.Pos()))
		}
	}
}

func TestMakingOfAnswersIsFound(t *testing.T) {
	names := readAnswerNames(t)
	for code, want := range map[string]bool{
		`it.State = pinset.StateSafe`:           true,
		`var v = pinset.VerdictOK`:              true,
		`return pinset.VerdictBusy`:             true,
		`_ = Row{State: pinset.StateLost}`:      true,
		`_ = pinset.State(1)`:                   true,
		`_ = cmp.Or(s, pinset.StateSafe)`:       true,
		`_ = max(s, pinset.StateWaiting)`:       true,
		`_ = s == pinset.StateSafe`:             false,
		`_ = counts[pinset.StateLost]`:          false,
		`_ = icons{pinset.StateLost: "x"}`:      false,
		`it.State = pinset.StateUnknown`:        false,
		`it.State = judge.Proven(s, isCurrent)`: false,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+code+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(names.madeIn(file)) > 0; got != want {
			t.Errorf("%s: found is %t", code, got)
		}
	}
}

func TestJudgeIsPure(t *testing.T) {
	checkPure(t, judgeDir,
		"cmp", "maps", "slices", "time", "github.com/ipfs/go-cid", "github.com/libp2p/go-libp2p/core/peer",
		module+"/pinset", module+"/internal/health", module+"/internal/cluster/status/copies",
	)
}

func TestSwarmIsPure(t *testing.T) {
	checkPure(t, "internal/cluster/fetch/swarm",
		"cmp", "container/heap", "hash/fnv", "maps", "math/bits", "slices", "time",
		"github.com/hashicorp/golang-lru/v2/simplelru", "github.com/ipfs/go-cid", "github.com/libp2p/go-libp2p/core/peer",
		module+"/pinset", module+"/internal/cluster/fetch/lines", module+"/internal/work/cache", module+"/internal/work/wait",
	)
}

// checkPure fails if a package has a clock, a goroutine, or other imports than the allowed ones.
func checkPure(t *testing.T, dir string, allowed ...string) {
	for _, s := range sources(t) {
		if s.test || s.dir != dir {
			continue
		}

		for _, path := range s.imports() {
			if !slices.Contains(allowed, path) {
				t.Errorf("%s imports %s", s.path, path)
			}
		}
		for n := range ast.Preorder(s.tree) {
			if e, ok := n.(*ast.SelectorExpr); ok && lastName(e.X) == "time" && slices.Contains([]string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"}, e.Sel.Name) {
				t.Errorf("%s:%d: this reads the clock", s.path, s.line(n.Pos()))
			}
			if _, ok := n.(*ast.GoStmt); ok {
				t.Errorf("%s:%d: this starts a goroutine", s.path, s.line(n.Pos()))
			}
		}
	}
}

// answerNames contains the names of all states and verdicts that claim something.
type answerNames map[string]bool

func readAnswerNames(t *testing.T) answerNames {
	all := sources(t)
	file := all[slices.IndexFunc(all, func(s source) bool { return s.path == answersFile })]

	names := answerNames{}
	for n := range ast.Preorder(file.tree) {
		if spec, ok := n.(*ast.ValueSpec); ok && spec.Names[0].IsExported() && !strings.HasSuffix(spec.Names[0].Name, "Unknown") {
			names[spec.Names[0].Name] = true
		}
	}
	return names
}

// madeIn returns the places that store or return one of the constants, or convert a number.
func (names answerNames) madeIn(file *ast.File) (found []ast.Node) {
	nameInPinset := func(e ast.Expr) string {
		s, qualified := e.(*ast.SelectorExpr)
		imported := qualified && lastName(s.X) == "pinset"
		local := !qualified && file.Name.Name == "pinset"
		if imported || local {
			return lastName(e)
		}
		return ""
	}

	for n := range ast.Preorder(file) {
		if call, ok := n.(*ast.CallExpr); ok && slices.Contains([]string{"State", "Verdict"}, nameInPinset(call.Fun)) {
			found = append(found, call)
		}
		for _, e := range resultsOf(n) {
			if names[nameInPinset(e)] {
				found = append(found, e)
			}
		}
	}
	return found
}

// resultsOf returns the operands that a node can store or pass on as they are.
func resultsOf(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.AssignStmt:
		return n.Rhs
	case *ast.ValueSpec:
		return n.Values
	case *ast.ReturnStmt:
		return n.Results
	case *ast.KeyValueExpr:
		return []ast.Expr{n.Value}
	case *ast.CallExpr:
		if slices.Contains([]string{"Or", "max", "min", "new"}, lastName(n.Fun)) {
			return n.Args
		}
	}
	return nil
}
