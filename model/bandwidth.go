package model

import (
	"math"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// Bandwidth limits the traffic of an attachment. OVN drops packets above a limit; it does not queue them.
type Bandwidth struct {
	Ingress Rate `json:"ingress,omitempty" absent:"no limit" doc:"Highest rate at which the guest receives, such as 100Mbps or 2.5Gbps: 100kbps to 1000Gbps. Default: unlimited."`
	Egress  Rate `json:"egress,omitempty" absent:"no limit" doc:"Highest rate at which the guest sends, in the same format. Packets to other tiers that have had no reply count separately, so the total can be twice the rate. Default: unlimited."`
}

// SyntaxHint returns the fix to suggest if the limits are not written as a mapping.
func (Bandwidth) SyntaxHint() string { return "use {ingress: 100Mbps, egress: 100Mbps}" }

// Rate is a decimal number with the unit kbps, Mbps or Gbps, which are powers of 1000 bits per
// second. The empty string means unlimited.
type Rate string

const (
	minKbps = 100 // a meter saves up one second of traffic, which must be enough for a jumbo frame
	maxKbps = 1e9
)

// Kbps returns the rate in kilobits per second, or 0 if it is empty or invalid.
func (r Rate) Kbps() int {
	kbps, _ := parseKbps(string(r))
	return kbps
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Rate) UnmarshalText(text []byte) error {
	*r = Rate(text)
	return checkRate(string(text))
}

func checkRate(text string) error {
	_, err := parseKbps(text)
	return err
}

func parseKbps(text string) (int, error) {
	unit := strings.TrimLeft(text, "0123456789.")
	factor := map[string]float64{"kbps": 1, "Kbps": 1, "Mbps": 1e3, "Gbps": 1e6}[unit]
	number, err := strconv.ParseFloat(strings.TrimSuffix(text, unit), 64)
	if err != nil || factor == 0 {
		return 0, diag.NewError("invalid rate "+diag.Quote(text), "use a number followed by kbps, Mbps or Gbps, such as 100Mbps")
	}

	kbps := math.Round(number * factor)
	if kbps < minKbps || kbps > maxKbps {
		return 0, diag.NewError("rate "+diag.Quote(text)+" is out of range", "use 100kbps to 1000Gbps, or remove the field for no limit")
	}
	return int(kbps), nil
}

func (b Bandwidth) checkFields(c *checker) {
	c.checkOptional("spec.bandwidth.ingress", string(b.Ingress), checkRate)
	c.checkOptional("spec.bandwidth.egress", string(b.Egress), checkRate)
}
