package oracle

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

// Document is a resource, or a part of one, as a tree.
type Document = map[string]any

// NewDocument returns a resource. vpc is empty for VPCs and external networks.
func NewDocument(kind, vpc, name string, spec Document) Document {
	metadata := Document{"name": name}
	if vpc != noVPC {
		metadata["vpc"] = vpc
	}
	return Document{"apiVersion": model.APIVersion, "kind": kind, "metadata": metadata, "spec": spec}
}

// Format returns a tree as one line of JSON, which is also YAML.
func Format(d Document) string {
	text, err := json.Marshal(d)
	if err != nil {
		panic(fmt.Sprintf("the document %v cannot be encoded: %v", d, err))
	}
	return string(text)
}

// Manifest is a list of resources.
type Manifest []Document

// String returns a file for ovn-vpc apply.
func (m Manifest) String() string {
	var text bytes.Buffer
	for _, d := range m {
		fmt.Fprintf(&text, "---\n%s\n", Format(d))
	}
	return text.String()
}

// Load parses the resources.
func (m Manifest) Load() (*model.Set, error) {
	set, diagnostics := manifest.Load(manifest.Input{Name: "scenario", Data: []byte(m.String())})
	if diagnostics.HasErrors() {
		return nil, fmt.Errorf("invalid scenario: %s", diagnostics.Errors())
	}
	return set, nil
}

// Scenario holds two valid random VPCs, which may be peers, and the external networks that they may use.
//
// Each choice in a scenario has a name, such as "a1/route/172.16.0.0/16", and a random generator
// of its own. An edit makes one choice again. Everything that depends on that choice follows, so
// that the result is valid too.
type Scenario struct {
	Seed     uint64
	Edits    []string // the choices that were made again
	VPCs     []string
	Manifest Manifest

	choices map[string][]string // their names, by topic
}

// Generate returns the scenario for a seed.
func Generate(seed uint64) *Scenario { return generate(seed, nil) }

// Edit returns a scenario that differs in one choice about the given topic of the first VPC, or nil if
// it finds none. For the topic "peer", the choice is about the second VPC.
func (s *Scenario) Edit(r *rand.Rand, topic string) *Scenario {
	const attempts = 20
	edits := slices.Clone(s.Edits)
	for i := 0; i < attempts && len(s.choices[topic]) > 0; i++ {
		edits = append(edits, Pick(r, s.choices[topic]...))
		if edited := generate(s.Seed, edits); !reflect.DeepEqual(edited.Manifest, s.Manifest) {
			return edited
		}
	}
	return nil
}

// ListTopics returns the sorted topics for Edit.
func (s *Scenario) ListTopics() []string { return slices.Sorted(maps.Keys(s.choices)) }

// String returns the seed, the edits and the resources, for the message of a failed test.
func (s *Scenario) String() string {
	return fmt.Sprintf("# scenario %d, edits %q\n%s", s.Seed, s.Edits, s.Manifest)
}

// newRand returns the random generator for a choice. Its sequence changes with each edit of that choice.
func (s *Scenario) newRand(choice string) *rand.Rand {
	hash := fnv.New64a()
	fmt.Fprint(hash, s.Seed, choice)
	for _, edit := range s.Edits {
		if edit == choice {
			fmt.Fprint(hash, " again")
		}
	}
	return rand.New(rand.NewPCG(s.Seed, hash.Sum64()))
}
