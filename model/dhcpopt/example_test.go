package dhcpopt_test

import (
	"fmt"
	"log"

	"github.com/ovn-vpc/ovn-vpc/model/dhcpopt"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func ExampleParse() {
	value, err := dhcpopt.Parse("ntp_server", "10.0.0.1, 10.0.0.2")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(value)
	fmt.Println(value.Render())
	// Output:
	// 10.0.0.1,10.0.0.2
	// {10.0.0.1, 10.0.0.2}
}

func ExampleParse_invalid() {
	_, err := dhcpopt.Parse("default_ttl", "300")
	fmt.Println(err)
	// Output: invalid value "300" (expected integer from 1 to 255)
}
