package match

import "fmt"

// maxParens is the nesting limit of OVN's parser.
const maxParens = 100

// Parse parses an OVN match expression. It accepts the output of [Render] as well as handwritten
// forms: negation, all comparison operators, a constant on the left side, hexadecimal numbers,
// masks and comments. Errors include the column.
//
// Parse rejects everything that OVN rejects, except unknown address sets and port groups (see
// [Sets.Eval]). It also rejects these unsupported features: subfields ("ip4.src[0..7]"),
// connection state, and fields and predicates that this package does not define.
//
// Like OVN, Parse accepts two likely mistakes: an empty range, and a negated fragment or IP
// multicast predicate without its protocol (see [Not]).
func Parse(s string) (Expr, error) {
	p := &parser{text: s}
	e, err := p.parseInput()
	if err != nil {
		return nil, fmt.Errorf("parse match: %w", err)
	}
	return e, nil
}

// parser is a recursive descent parser. As in OVN, negation is applied while parsing: the negated
// parameter of a method is true if an odd number of "!" operators enclose the current token.
//
// The grammar is:
//
//	logical    = operand {"&&" operand} | operand {"||" operand}
//	operand    = ["!"] primary
//	primary    = "(" logical ")" | predicate | call | "0" | "1" | comparison
//	comparison = field operator constants | constants operator field [operator constants]
type parser struct {
	text  string
	next  int   // offset of the first byte after tok
	tok   token // current token
	depth int   // number of open parentheses
}

func (p *parser) nextToken() (err error) {
	p.tok, p.next, err = scanToken(p.text, p.next)
	return err
}

func (p *parser) atPunct(punct string) bool { return p.tok.kind == tokPunct && p.tok.text == punct }

// acceptPunct consumes the current token if it is punct, and reports whether it did.
func (p *parser) acceptPunct(punct string) (bool, error) {
	if !p.atPunct(punct) {
		return false, nil
	}
	return true, p.nextToken()
}

// requirePunct consumes the current token, which must be punct.
func (p *parser) requirePunct(punct string) error {
	if !p.atPunct(punct) {
		return p.errorExpected(punct)
	}
	return p.nextToken()
}

// errorExpected returns an error for an unexpected current token.
func (p *parser) errorExpected(expected string) error {
	if p.tok.kind == tokEOF {
		return errorAt(p.tok.pos, "expected %s, found end of input", expected)
	}
	return errorAt(p.tok.pos, "expected %s, found %q", expected, p.tok.text)
}

func (p *parser) parseInput() (Expr, error) {
	if err := p.nextToken(); err != nil {
		return nil, err
	}
	e, err := p.parseLogical(false)
	if err == nil && p.tok.kind != tokEOF {
		err = p.errorExpected("&&, || or end of input")
	}
	return e, err
}

// parseLogical parses one or more operands joined by either && or ||.
func (p *parser) parseLogical(negated bool) (Expr, error) {
	e, err := p.parseOperand(negated)
	if err != nil {
		return e, err
	}
	if !p.atPunct("&&") && !p.atPunct("||") {
		return e, nil
	}

	op := p.tok.text
	operands := []Expr{e}
	for p.atPunct(op) {
		if err := p.nextToken(); err != nil {
			return nil, err
		}
		if e, err = p.parseOperand(negated); err != nil {
			return nil, err
		}
		operands = append(operands, e)
	}
	if p.atPunct("&&") || p.atPunct("||") {
		return nil, errorAt(p.tok.pos, "&& and || must be parenthesized when used together")
	}

	isAnd := (op == "&&") != negated // !(a || b) is !a && !b
	return joinOperands(isAnd, operands), nil
}

func (p *parser) parseOperand(negated bool) (Expr, error) {
	pos := p.tok.pos
	hasNot, err := p.acceptPunct("!")
	if err != nil {
		return nil, err
	}

	e, atomic, err := p.parsePrimary(negated != hasNot)
	if err == nil && hasNot && !atomic {
		err = errorAt(pos, "a negated comparison must be parenthesized")
	}
	return e, err
}

// parsePrimary parses a parenthesized expression, predicate, function call, Boolean constant or
// comparison. atomic is false for a comparison, which cannot directly follow "!".
func (p *parser) parsePrimary(negated bool) (e Expr, atomic bool, err error) {
	switch {
	case p.atPunct("("):
		e, err = p.parseParenthesized(negated)
		return e, true, err
	case p.tok.kind == tokName && Predicate(p.tok.text).isKnown():
		e, err = p.parsePredicate(negated)
		return e, true, err
	case p.tok.kind == tokName && p.tok.text == residentFunction:
		e, err = p.parseResident(negated)
		return e, true, err
	case p.tok.kind == tokName:
		e, err = p.parseFieldFirst(negated)
		return e, false, err
	}
	return p.parseConstantFirst(negated)
}

func (p *parser) parseParenthesized(negated bool) (Expr, error) {
	if p.depth == maxParens {
		return nil, errorAt(p.tok.pos, "more than %d nested parentheses", maxParens)
	}
	p.depth++
	defer func() { p.depth-- }()

	if err := p.nextToken(); err != nil {
		return nil, err
	}
	e, err := p.parseLogical(negated)
	if err != nil {
		return nil, err
	}

	if closed, err := p.acceptPunct(")"); closed || err != nil {
		return e, err
	}
	return nil, p.errorExpected("&&, || or )")
}

func (p *parser) parsePredicate(negated bool) (Expr, error) {
	pred := Predicate(p.tok.text)
	pos := p.tok.pos
	if err := p.nextToken(); err != nil {
		return nil, err
	}

	if p.atOperator() || p.atPunct("[") {
		return nil, errorAt(p.tok.pos, "predicate %s cannot be compared or indexed", pred)
	}
	if negated && pred.isNominal() {
		return nil, errorAt(pos, "nominal predicate %s cannot be negated", pred)
	}
	return predicateExpr{pred, negated}, nil
}

func (p *parser) parseField() (Field, error) {
	f := Field(p.tok.text)
	pos := p.tok.pos
	if p.tok.kind != tokName {
		return "", p.errorExpected("field")
	}
	if err := p.nextToken(); err != nil {
		return "", err
	}

	switch {
	case p.atPunct("("):
		return "", errorAt(pos, "function %s is not supported", f)
	case p.atPunct("["):
		return "", errorAt(p.tok.pos, "subfields are not supported")
	case f.lookupSymbol().kind == kindUnknown:
		return "", errorAt(pos, "unknown or unsupported field %q", f)
	}
	return f, nil
}

func (p *parser) atOperator() bool {
	return p.atPunct("==") || p.atPunct("!=") || p.atPunct("<") || p.atPunct("<=") || p.atPunct(">") || p.atPunct(">=")
}

func (p *parser) parseOperator() (operator, error) {
	if !p.atOperator() {
		return "", p.errorExpected("comparison operator")
	}
	op := operator(p.tok.text)
	return op, p.nextToken()
}

// constantSet is a single constant or a set of constants in braces.
type constantSet struct {
	pos    int
	braces bool
	tokens []token
}

func (p *parser) parseConstants() (constantSet, error) {
	c := constantSet{pos: p.tok.pos}
	var err error
	if c.braces, err = p.acceptPunct("{"); err != nil {
		return c, err
	}

	for done := false; !done; {
		if p.tok.kind != tokInteger && p.tok.kind != tokString {
			return c, p.errorExpected("constant")
		}
		if len(c.tokens) > 0 && c.tokens[0].kind != p.tok.kind {
			return c, errorAt(p.tok.pos, "a set cannot mix numbers and strings")
		}
		c.tokens = append(c.tokens, p.tok)
		if err := p.nextToken(); err != nil {
			return c, err
		}

		// Without braces, there is only one constant. Within them, commas are optional.
		if done = !c.braces; !done {
			if _, err := p.acceptPunct(","); err != nil {
				return c, err
			}
			if done, err = p.acceptPunct("}"); err != nil {
				return c, err
			}
		}
	}
	return c, nil
}

// parseFieldFirst parses a comparison such as "tcp.dst == 80".
func (p *parser) parseFieldFirst(negated bool) (Expr, error) {
	f, err := p.parseField()
	if err != nil {
		return nil, err
	}
	op, err := p.parseOperator()
	if err != nil {
		return nil, err
	}
	c, err := p.parseConstants()
	if err != nil {
		return nil, err
	}
	return newComparison(f, op, c, negated)
}

// parseConstantFirst parses "1", "0", "80 == tcp.dst" or "1 <= tcp.dst <= 80".
func (p *parser) parseConstantFirst(negated bool) (e Expr, atomic bool, err error) {
	c, err := p.parseConstants()
	if err != nil {
		return nil, false, err
	}

	t := c.tokens[0]
	isZeroOrOne := t.text == "0" || t.text == "1"
	if !p.atOperator() && !c.braces && isZeroOrOne && t.kind == tokInteger {
		return boolExpr((t.text == "1") != negated), true, nil
	}

	op, err := p.parseOperator()
	if err != nil {
		return nil, false, err
	}
	f, err := p.parseField()
	if err != nil {
		return nil, false, err
	}

	if !p.atOperator() {
		e, err = newComparison(f, op.swapOperands(), c, negated)
		return e, false, err
	}
	e, err = p.parseRange(c, op, f, negated)
	return e, false, err
}

// parseRange parses the remainder of a range, given its first constant, first operator and field.
func (p *parser) parseRange(first constantSet, op1 operator, f Field, negated bool) (Expr, error) {
	pos := p.tok.pos
	op2, err := p.parseOperator()
	if err != nil {
		return nil, err
	}
	second, err := p.parseConstants()
	if err != nil {
		return nil, err
	}

	ascending := (op1 == lt || op1 == le) && (op2 == lt || op2 == le)
	descending := (op1 == gt || op1 == ge) && (op2 == gt || op2 == ge)
	if !ascending && !descending {
		return nil, errorAt(pos, "invalid range: must be x < field < y or x > field > y, optionally with <= or >=")
	}

	a, err := newComparison(f, op1.swapOperands(), first, false)
	if err != nil {
		return nil, err
	}
	b, err := newComparison(f, op2, second, false)
	if err != nil {
		return nil, err
	}

	// A rangeExpr includes both ends. Any other range remains two comparisons.
	e := And(a, b)
	if op1 == le && op2 == le {
		e = rangeExpr{f, first.tokens[0].value, second.tokens[0].value}
	} else if op1 == ge && op2 == ge {
		e = rangeExpr{f, second.tokens[0].value, first.tokens[0].value}
	}

	if negated {
		return e.negate()
	}
	return e, nil
}

// newComparison builds a comparison, applying the same checks as OVN.
func newComparison(f Field, op operator, c constantSet, negated bool) (Expr, error) {
	s := f.lookupSymbol()
	values := make([]constant, len(c.tokens))
	for i, t := range c.tokens {
		v, err := s.parseConstant(f, t)
		if err != nil {
			return nil, err
		}
		values[i] = v
	}

	if op != eq && op != ne {
		switch {
		case s.nominal:
			return nil, errorAt(c.pos, "nominal field %s supports only ==", f)
		case c.braces || c.tokens[0].reference:
			return nil, errorAt(c.pos, "a set supports only == and !=")
		case c.tokens[0].masked:
			return nil, errorAt(c.pos, "a masked constant supports only == and !=")
		}
	}

	if negated {
		op = op.invert()
	}
	if s.nominal && op != eq {
		return nil, errorAt(c.pos, "nominal field %s supports only ==", f)
	}
	return compareExpr{f, op, values}, nil
}

// parseConstant converts a token to a constant and checks that it is valid for the field.
func (s symbol) parseConstant(f Field, t token) (constant, error) {
	if (t.kind == tokString) != (s.kind == kindPort) {
		return constant{}, errorAt(t.pos, "invalid value %q for field %s", t.text, f)
	}
	switch {
	case t.reference && (s.kind == kindDecimal || s.kind == kindHex):
		return constant{}, errorAt(t.pos, "address sets are not supported for field %s", f)
	case t.reference:
		return constant{reference: t.text}, nil
	case s.kind == kindPort:
		return constant{name: t.text}, nil
	}

	// The constant must fit the field. An address has a fixed width, and a number is as wide as its value.
	width := map[notation]int{ipv4Address: 32, ipv6Address: 128, macAddress: 48}[t.notation]
	switch {
	case t.masked && s.nominal:
		return constant{}, errorAt(t.pos, "nominal field %s cannot be masked", f)
	case t.masked:
		width = t.mask.bitLen()
	case width == 0:
		width = t.value.bitLen()
	}
	if width > s.bits {
		return constant{}, errorAt(t.pos, "%d-bit value %s does not fit in %d-bit field %s", width, t.text, s.bits, f)
	}

	if !t.masked {
		t.mask = lowBits(s.bits)
	}
	return constant{value: t.value, mask: t.mask}, nil
}
