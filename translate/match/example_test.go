package match_test

import (
	"fmt"
	"log"
	"net/netip"

	"github.com/ovn-vpc/ovn-vpc/translate/match"
)

func ExampleRender() {
	expr := match.And(
		match.Addrs(match.IP4Src, netip.MustParsePrefix("10.0.1.0/24")),
		match.Num(match.TCPDst, match.Range{Lo: 443, Hi: 443}, match.Range{Lo: 8000, Hi: 8080}),
	)
	fmt.Println(match.Render(expr))
	// Output: ip4.src == 10.0.1.0/24 && (tcp.dst == 443 || 8000 <= tcp.dst <= 8080)
}

func ExampleEval() {
	expr, err := match.Parse("tcp.dst != 22")
	if err != nil {
		log.Fatal(err)
	}
	tcp := match.Packet{EthType: 0x800, Proto: 6, DstPort: 443}
	udp := match.Packet{EthType: 0x800, Proto: 17, DstPort: 443}
	fmt.Println(match.Eval(expr, tcp))
	fmt.Println(match.Eval(expr, udp)) // tcp.dst implies tcp
	// Output:
	// true
	// false
}

func ExampleParse_invalid() {
	_, err := match.Parse("ip4 && tcp || udp")
	fmt.Println(err)
	// Output: parse match: column 12: && and || must be parenthesized when used together
}

func ExampleNot() {
	fmt.Println(match.Render(match.Not(match.Is(match.IsFrag))))
	// Output: ip && !ip.is_frag
}
