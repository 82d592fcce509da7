package traffic_test

import (
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

func ExampleParse() {
	set, err := traffic.Parse("icmp/8; tcp 443, 80; tcp/81")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(set)
	fmt.Println(set.Contains(traffic.Packet{Family: traffic.IPv6, Protocol: traffic.TCP, Port: 443}))
	// Output:
	// tcp 80-81, 443; icmp echo
	// true
}

func ExampleSet_Minus() {
	privileged := traffic.Ports(traffic.TCP, 1, 1023)
	ssh := traffic.Ports(traffic.TCP, 22, 22)
	fmt.Println(privileged.Minus(ssh))
	// Output: tcp 1-21, 23-1023
}

func ExampleSet_Describe() {
	ipv4 := traffic.All().Only(traffic.IPv4)
	blocked := traffic.Ports(traffic.TCP, 22, 22).Union(traffic.Protocol(traffic.UDP))
	fmt.Println(ipv4.Describe(traffic.All()))
	fmt.Println(ipv4.Describe(ipv4))
	fmt.Println(ipv4.Minus(blocked).Describe(ipv4))
	// Output:
	// ipv4
	// all
	// all except (tcp 22; udp)
}

func ExampleFirstMatch() {
	actions := traffic.FirstMatch([]traffic.Layer[string]{
		{Spans: traffic.Ports(traffic.TCP, 22, 22).Spans(traffic.IPv4), Value: "reject"},
		{Spans: traffic.Ports(traffic.TCP, 1, 1023).Spans(traffic.IPv4), Value: "allow"},
	}, "deny")
	for _, port := range []uint16{22, 80, 8080} {
		packet := traffic.Packet{Family: traffic.IPv4, Protocol: traffic.TCP, Port: port}
		fmt.Println(port, actions.At(packet.Point()))
	}
	// Output:
	// 22 reject
	// 80 allow
	// 8080 deny
}
