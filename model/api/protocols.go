package api

import (
	"encoding/json"

	"github.com/ovn-vpc/ovn-vpc/model/traffic"
)

// Protocols is the traffic of a result as data. Its JSON form is the list that
// [traffic.Set.Matches] returns. Unlike the text beside it, it always names the address families.
type Protocols struct{ traffic.Set }

// MarshalJSON implements json.Marshaler.
func (p Protocols) MarshalJSON() ([]byte, error) { return json.Marshal(p.Matches()) }

// UnmarshalJSON implements json.Unmarshaler.
func (p *Protocols) UnmarshalJSON(data []byte) (err error) {
	var matches []traffic.ProtocolMatch
	if err := json.Unmarshal(data, &matches); err != nil {
		return err
	}
	p.Set, err = traffic.FromMatches(matches)
	return err
}
