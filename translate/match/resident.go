package match

// residentFunction is the only function of OVN's match language.
const residentFunction = "is_chassis_resident"

// residentExpr is a call of residentFunction, or its negation.
type residentExpr struct {
	port    string
	negated bool
}

// ChassisResident matches all packets on the chassis that has bound the named logical port, and no
// packet on any other chassis.
func ChassisResident(port string) Expr { return residentExpr{port: port} }

func (e residentExpr) negate() (Expr, error) { return residentExpr{e.port, !e.negated}, nil }

func (e residentExpr) evalPacket(p *Packet, _ *Sets) bool { return !p.failsChassisTests }

func (e residentExpr) appendText(b []byte) []byte {
	if e.negated {
		b = append(b, '!')
	}
	b = append(b, residentFunction+"("...)
	b = appendPortName(b, e.port)
	return append(b, ')')
}

// parseResident parses a call of residentFunction, whose name is the current token.
func (p *parser) parseResident(negated bool) (Expr, error) {
	if err := p.nextToken(); err != nil {
		return nil, err
	}
	if err := p.requirePunct("("); err != nil {
		return nil, err
	}

	if p.tok.kind != tokString || p.tok.reference {
		return nil, p.errorExpected("port name")
	}
	port := p.tok.text
	if err := p.nextToken(); err != nil {
		return nil, err
	}

	if err := p.requirePunct(")"); err != nil {
		return nil, err
	}
	return residentExpr{port, negated}, nil
}
