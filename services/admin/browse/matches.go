package browse

import (
	"context"

	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"

	"chancery.example/chancery.git/services/base/pattern"
)

// contextName is the variable through which a match gets the scan's context. No expression can name it.
const contextName = "#context"

// boundMatches replaces CEL's function matches, which accounts for its cost only afterwards and cannot be interrupted.
func boundMatches(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := step.(interpreter.InterpretableCall)
	if !ok || call.Function() != overloads.Matches {
		return step, nil
	}
	m := &matches{id: call.ID(), text: call.Args()[0], expression: call.Args()[1]}
	var err error
	if constant, ok := m.expression.(interpreter.InterpretableConst); ok {
		if expression, ok := constant.Value().(types.String); ok {
			m.compiled, err = compilePattern(string(expression))
		}
	}
	return m, err
}

func compilePattern(expression string) (*pattern.Pattern, error) {
	if err := pattern.Check(expression); err != nil {
		return nil, err
	}
	return pattern.Anywhere(expression)
}

// matches is a call of the function; compiled is nil if the expression is computed.
type matches struct {
	id               int64
	text, expression interpreter.InterpretableV2
	compiled         *pattern.Pattern
}

func (m *matches) ID() int64 { return m.id }

func (m *matches) Eval(a interpreter.Activation) ref.Val { return m.Exec(interpreter.AsFrame(a)) }

func (m *matches) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	var args [2]string
	for i, value := range []ref.Val{m.text.Exec(frame), m.expression.Exec(frame)} {
		s, ok := value.(types.String)
		if !ok {
			return types.MaybeNoSuchOverloadErr(value)
		}
		args[i] = string(s)
	}
	value, _ := frame.ResolveName(contextName)
	ctx, ok := value.(context.Context)
	if !ok {
		return types.NewErr("matches needs a record")
	}
	p := m.compiled
	err := ctx.Err()
	if p == nil && err == nil {
		p, err = compilePattern(args[1])
	}
	matched := false
	if err == nil {
		matched, err = p.Match(ctx, args[0])
	}
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Bool(matched)
}
