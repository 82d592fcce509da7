package live

import (
	"encoding/base64"
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const (
	// cursorVersion is the first byte of an encoded cursor, which is thus never empty.
	cursorVersion     = 1
	cursorEntryLength = 16 // 8 bytes for the hash of a chassis, and 8 for its position
)

// cursor has the position up to which a client has read the denied packets of each agent. Its keys are
// hashes of the names of the chassis, which keeps it short enough for a URL.
type cursor map[uint64]uint64

func hashChassis(name string) uint64 {
	hash := fnv.New64a()
	hash.Write([]byte(name))
	return hash.Sum64()
}

// parseCursor returns an empty cursor for an empty text, and an *api.InvalidError for an invalid one.
func parseCursor(text string) (cursor, error) {
	c := cursor{}
	if text == "" {
		return c, nil
	}

	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(data)%cursorEntryLength != 1 || data[0] != cursorVersion {
		return nil, &api.InvalidError{Diagnostics: diag.Diagnostics{{
			Severity: diag.LevelError, Problem: "invalid cursor", Fix: "use the cursor of an earlier response, or none",
		}}}
	}

	for entry := range slices.Chunk(data[1:], cursorEntryLength) {
		c[binary.BigEndian.Uint64(entry)] = binary.BigEndian.Uint64(entry[8:])
	}
	return c, nil
}

func (c cursor) String() string {
	data := []byte{cursorVersion}
	for _, chassis := range slices.Sorted(maps.Keys(c)) {
		data = binary.BigEndian.AppendUint64(data, chassis)
		data = binary.BigEndian.AppendUint64(data, c[chassis])
	}
	return base64.RawURLEncoding.EncodeToString(data)
}
