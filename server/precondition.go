package server

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/internal/problem"
)

// condition is a parsed If-Match or If-None-Match header (RFC 9110, section 13.1).
type condition struct {
	present  bool
	wildcard bool     // "*"
	tags     []string // without quotes
}

// preconditions holds the conditional headers of a request.
type preconditions struct {
	match, noneMatch condition
}

// entityTag matches a tag such as "abc", or the weak tag W/"abc". Its group is the text between the quotes.
const entityTag = `(?:W/)?"([^"\x00-\x20\x7f]*)"`

var (
	entityTags = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(entityTag) })
	tagList    = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[ \t,]*` + entityTag + `([ \t]*,[ \t,]*` + entityTag + `)*[ \t,]*$`)
	})
)

// parseCondition parses a header with entity tags. Weak tags are dropped unless weakComparison is
// set, because they never match in a strong comparison. An empty header is rejected: the client
// intended a condition, and ignoring it could overwrite data.
func parseCondition(h http.Header, name string, weakComparison bool) (condition, error) {
	if len(h.Values(name)) == 0 {
		return condition{}, nil
	}

	text := strings.TrimSpace(strings.Join(h.Values(name), ", "))
	if text == "*" {
		return condition{present: true, wildcard: true}, nil
	}
	if !tagList().MatchString(text) {
		return condition{}, problem.New(problem.Malformed, `%s must be * or a list of entity tags such as "abc", "def"`, name)
	}

	c := condition{present: true}
	for _, tag := range entityTags().FindAllStringSubmatch(text, -1) {
		isWeak := strings.HasPrefix(tag[0], "W/")
		if weakComparison || !isWeak {
			c.tags = append(c.tags, tag[1])
		}
	}
	return c, nil
}

func parsePreconditions(h http.Header) (p preconditions, err error) {
	if p.match, err = parseCondition(h, "If-Match", false); err == nil {
		p.noneMatch, err = parseCondition(h, "If-None-Match", true)
	}
	return p, err
}

// matches reports whether the resource exists and has one of the tags.
func (c condition) matches(current *model.Resource) bool {
	return current != nil && (c.wildcard || slices.Contains(c.tags, model.Version(current)))
}

// check returns a 412 problem if a condition fails. current is nil if the resource does not exist.
func (p preconditions) check(current *model.Resource) error {
	switch {
	case p.match.present && current == nil:
		return problem.New(problem.Precondition, "If-Match: resource does not exist")
	case p.match.present && !p.match.matches(current):
		return problem.New(problem.Precondition, "If-Match: resource has changed, its ETag is now %q", model.Version(current))
	case p.noneMatch.present && p.noneMatch.matches(current):
		return problem.New(problem.Precondition, "If-None-Match: resource already exists with ETag %q", model.Version(current))
	}
	return nil
}

func matchParams() []*huma.Param {
	return []*huma.Param{headerParam("If-Match", "* or a list of ETags; fails with 412 unless the resource exists and matches")}
}
