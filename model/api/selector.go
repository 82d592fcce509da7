package api

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Selector is a label selector. A resource matches if it meets all requirements.
type Selector []Requirement

// Requirement is a condition on one label.
type Requirement struct {
	Key string
	// Values lists the accepted values. If it is empty, the label only has to exist.
	Values []string
	// Negate inverts the condition, so that a resource without the label meets it.
	Negate bool
}

const (
	keyPattern   = `([A-Za-z0-9][-A-Za-z0-9_./]*)`
	valuePattern = `[-A-Za-z0-9_.]*`
)

// requirementPattern matches the first requirement of a selector and the comma after it.
// Its groups are:
//
//	!old                 1: old
//	app                  2: app
//	app!=db              2: app   3: !=   4: db
//	env in (dev,test)    2: env   5: in   6: dev,test
var requirementPattern = regexp.MustCompile(`^\s*(?:!\s*` + keyPattern + `|` + keyPattern + `(?:` +
	`\s*(==?|!=)\s*(` + valuePattern + `)|` +
	`\s+(in|notin)\s*\(((?:\s*` + valuePattern + `\s*,)*\s*` + valuePattern + `)\s*\)` +
	`)?)\s*(?:,|$)`)

// ParseSelector parses a label selector in the syntax of Kubernetes, such as "env in (dev,test),app!=db,!old"
// (https://kubernetes.io/docs/concepts/overview/working-with-objects/labels/#label-selectors).
// An empty selector matches everything.
func ParseSelector(text string) (Selector, error) {
	var selector Selector
	for rest := strings.TrimSpace(text); rest != ""; {
		match := requirementPattern.FindStringSubmatch(rest)
		if match == nil {
			return nil, fmt.Errorf("invalid label selector %q: expected key=value, key!=value, key in (a,b), key notin (a,b), "+
				"key or !key, separated by commas", text)
		}
		rest = rest[len(match[0]):]

		// The groups of the other forms are empty, so concatenation picks the one that has matched.
		absentKey := match[1]
		key := match[2]
		operator := match[3] + match[5]
		values := match[4] + match[6]

		r := Requirement{Key: absentKey + key, Negate: absentKey != "" || operator == "!=" || operator == "notin"}
		if operator != "" {
			for value := range strings.SplitSeq(values, ",") {
				r.Values = append(r.Values, strings.TrimSpace(value))
			}
		}
		selector = append(selector, r)
	}
	return selector, nil
}

// Matches reports whether the labels meet all requirements.
func (s Selector) Matches(labels map[string]string) bool {
	for _, r := range s {
		value, exists := labels[r.Key]
		found := exists
		if exists && len(r.Values) > 0 {
			found = slices.Contains(r.Values, value)
		}
		if found == r.Negate {
			return false
		}
	}
	return true
}

// String returns the selector in the syntax of ParseSelector.
func (s Selector) String() string {
	parts := make([]string, len(s))
	for i, r := range s {
		not := ""
		in := "in"
		if r.Negate {
			not = "!"
			in = "notin"
		}

		switch len(r.Values) {
		case 0:
			parts[i] = not + r.Key
		case 1:
			parts[i] = r.Key + not + "=" + r.Values[0]
		default:
			parts[i] = r.Key + " " + in + " (" + strings.Join(r.Values, ",") + ")"
		}
	}
	return strings.Join(parts, ",")
}
