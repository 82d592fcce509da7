package conformance_test

import (
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// connection says whether the CLI uses the database or the server.
type connection bool

const (
	direct    connection = false
	viaServer connection = true
)

func applyFiles(s *site, c change, m mode) *outcome { return s.apply(direct, c, m) }

func applyViaServer(s *site, c change, m mode) *outcome { return s.apply(viaServer, c, m) }

func (s *site) apply(conn connection, c change, m mode) *outcome {
	input, flags, ok := s.prepareApply(c)
	if !ok {
		return inexpressible
	}
	o := s.runWrite(conn, m, input, append([]string{"apply"}, flags...)...)

	// If the input is a VPC alone, apply names the VPC's other resources. No other way may do that.
	var warnings []string
	for _, warning := range o.Warnings {
		if !strings.HasPrefix(warning, "resources that are not in the input are kept") {
			warnings = append(warnings, warning)
		}
	}
	o.Warnings = warnings
	return o
}

// prepareApply returns the input and the flags with which apply or plan makes a change.
func (s *site) prepareApply(c change) (input string, flags []string, ok bool) {
	if c.Delete == "" {
		return toJSON(c.document()), []string{"-f", "-"}, true
	}
	if c.id().Kind.Global() { // a prune deletes only inside a VPC
		return "", nil, false
	}
	if c.Error != "" { // the remaining documents would get the error, not the deleted resource
		return "", nil, false
	}
	var documents []string
	for id, remaining := range s.desiredAfter(c) {
		if id.Scope() == c.id().VPC {
			documents = append(documents, toJSON(remaining.document()))
		}
	}
	return strings.Join(documents, "\n---\n"), []string{"-f", "-", "--prune"}, true
}

func runCommands(conn connection) writeFunc {
	return func(s *site, c change, m mode) *outcome {
		id := c.id()
		args := []string{string(id.Kind), qualifiedName(id)}
		if c.Delete != "" {
			return s.runWrite(conn, m, "", append([]string{"delete"}, args...)...)
		}
		previous, exists := s.desired[id]
		for field, old := range previous.Spec {
			if !reflect.DeepEqual(old, c.Spec[field]) {
				args = append(args, "--unset", field)
			}
		}
		for field, value := range c.Spec {
			text, isString := value.(string)
			if !isString {
				text = toJSON(value)
			}
			if !reflect.DeepEqual(value, previous.Spec[field]) {
				args = append(args, "--set", field+"="+text)
			}
		}
		for key, value := range c.Labels {
			args = append(args, "--set", "metadata.labels."+key+"="+value.(string))
		}
		if exists {
			return s.runWrite(conn, m, "", append([]string{"patch"}, args...)...)
		}
		return s.runWrite(conn, m, "", append([]string{"create"}, args...)...)
	}
}

// runEdit uses the change's own command if it has one.
func runEdit(s *site, c change, m mode) *outcome {
	if c.Command != nil {
		return s.runWrite(direct, m, "", c.Command...)
	}
	if _, exists := s.desired[c.id()]; !exists || c.Delete != "" {
		return inexpressible
	}
	s.writeFile("edited.json", toJSON(c.document())) // the editor copies this file over its argument
	return s.runWrite(direct, m, "", "edit", string(c.id().Kind), qualifiedName(c.id()))
}

// runWrite runs a command of the CLI that prints a result or a plan.
func (s *site) runWrite(conn connection, m mode, stdin string, args ...string) *outcome {
	args = append(slices.Clone(args), "-o", "json")
	if conn == viaServer {
		args = append(args, "--server", s.server.URL())
	} else {
		args = append(args, "--nb", s.sandbox.NB())
	}
	if m == dryRun {
		args = append(args, "--dry-run")
	}
	cmd := exec.CommandContext(s.ctx, s.binary, args...)
	cmd.Env = []string{"OVN_VPC_CONFIG=" + os.DevNull, "PATH=" + os.Getenv("PATH"), "TMPDIR=" + s.sandbox.Dir(), "EDITOR=cp edited.json"}
	cmd.Dir = s.sandbox.Dir()
	cmd.Stdin = strings.NewReader(stdin)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	o := s.parseResponse(out)
	const exitInvalid = 3
	if len(o.Errors) > 0 {
		require.Equal(s.t, exitInvalid, cmd.ProcessState.ExitCode(), "ovn-vpc %v: %s", args, &stderr)
	} else {
		require.NoError(s.t, err, "ovn-vpc %v: %s", args, &stderr)
	}
	return o
}
