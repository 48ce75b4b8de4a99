package app_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pureByConvention matches the names of getters, comparisons and checks.
var pureByConvention = regexp.MustCompile(`^([gG]et|[cC]ompare|[cC]heck)`)

// purePackages have only functions without effects.
var purePackages = strings.Fields(`cmp errors math path strconv strings`)

// pureFunctions change nothing, and are safe to call whatever the arguments before them were. An entry is a name, or the
// whole expression where other functions of that name have effects.
var pureFunctions = strings.Fields(`
	cap error float64 int int16 int32 int64 len make max min new string uint16 uint32 uint64

	aws.ToString configdef.Lookup context.Cause errcode.Code filepath.Base filepath.Dir filepath.Join fmt.Errorf fmt.Sprint
	fmt.Sprintf kmsg.NewPtrDescribeShareGroupOffsetsRequest kmsg.NewPtrOffsetFetchRequest net.JoinHostPort slices.Contains
	slices.Index slices.MinFunc tenant.PrefixOf time.Now

	AtOffset Back BeforeEnd CAFile ClusterRestore Context CurrentName Encode Err Error Explain FileName Format FormValue FullName
	InitialClusterFromName Int Key MatchString Message Name Ready String Tenants UnixMilli UTC at bootstrap countOn described
	exclusive expect firstBad firstFailure guid inRack isGoing livingLast mirrors name nextVersion oneIf ownMode partitionErrors perByte place
	plain preferTrue refusal require scope topicError undeclared whyNotDue withMessage wrap

	best.replicas.Load d.replicas.Load s.find silent.lastContact.Add
`)

// effectsInOr returns the expressions that may have an effect in a call of cmp.Or. The first argument is left out, because nobody
// expects it to be skipped.
func effectsInOr(n ast.Node) (effects []ast.Expr) {
	or, ok := n.(*ast.CallExpr)
	if !ok || selector(or.Fun) != "cmp.Or" || len(or.Args) == 0 {
		return nil
	}
	for _, arg := range or.Args[1:] {
		ast.Inspect(arg, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.UnaryExpr:
				if n.Op == token.ARROW {
					effects = append(effects, n)
				}
			case *ast.CallExpr:
				if !isPureCall(n) {
					effects = append(effects, n.Fun)
				}
			}
			return true
		})
	}
	return effects
}

func isPureCall(call *ast.CallExpr) bool {
	full := types.ExprString(call.Fun)
	if slices.Contains(pureFunctions, full) {
		return true
	}
	// What takes a context waits or does IO, whatever it is called.
	if len(call.Args) > 0 && types.ExprString(call.Args[0]) == "ctx" {
		return false
	}
	pkg, _, _ := strings.Cut(selector(call.Fun), ".")
	name := full[strings.LastIndexByte(full, '.')+1:]
	return slices.Contains(purePackages, pkg) || slices.Contains(pureFunctions, name) || pureByConvention.MatchString(name)
}

// cmp.Or(guard(), step()) reads as if a failed guard stopped the step, but Go evaluates all arguments.
func TestNoEffectsInCmpOrNoRace(t *testing.T) {
	for _, s := range sources(t) {
		ast.Inspect(s.ast, func(n ast.Node) bool {
			for _, effect := range effectsInOr(n) {
				t.Errorf("%s: cmp.Or always evaluates %s; give it a statement of its own, or add it to pureFunctions if it has no effect",
					s.at(effect.Pos()), types.ExprString(effect))
			}
			return true
		})
	}
}

func TestEffectsInCmpOrAreFound(t *testing.T) {
	for code, want := range map[string]string{
		`cmp.Or(s.checkEmpty(), s.dirs.Stamp(id))`:         "s.dirs.Stamp",
		`cmp.Or(err, w.Flush(), w.Close())`:                "w.Flush w.Close",
		`cmp.Or(err, fmt.Errorf("%w", os.Remove(name)))`:   "os.Remove",
		`cmp.Or(err, h.checkNode(ctx))`:                    "h.checkNode",
		`cmp.Or(err, <-done)`:                              "<-done",
		`cmp.Or(err, checkName(name), context.Cause(ctx))`: "",
		`cmp.Or(find(), strconv.Itoa(int(q.GetId())))`:     "",
		`errors.Join(err, w.Close())`:                      "",
	} {
		expr, err := parser.ParseExpr(code)
		if err != nil {
			t.Fatal(err)
		}
		var found []string
		for _, effect := range effectsInOr(expr) {
			found = append(found, types.ExprString(effect))
		}
		if got := strings.Join(found, " "); got != want {
			t.Errorf("%s: got the effects %q, want %q", code, got, want)
		}
	}
}
