package conformance_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/client"
	"github.com/ovn-vpc/ovn-vpc/test/support/program"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// TestEmptyValuesNeverWiden gives every model.Restriction every empty value, by every way in.
func TestEmptyValuesNeverWiden(t *testing.T) {
	testflag.FullOnly(t)
	binary := program.Build(t, "../..")
	for _, kind := range model.Kinds() {
		spec, err := schema.Describe(kind).Lookup("spec")
		require.NoError(t, err)
		values := listEmptyValues("spec", spec)
		if len(values) == 0 {
			continue // the kind has no restriction
		}
		t.Run(string(kind), func(t *testing.T) {
			f := newFixture(t, binary, kind)
			f.apply(f.base)
			f.apply(f.created)
			url := program.Serve(f, binary, "--nb", f.remote).URL()
			before := f.dumpAll()
			for _, value := range values {
				checkEmptyValueInRequests(f, url, value)
				checkEmptyListInLiterals(f, url, value)
			}
			checkEmptyValuesInFiles(f, values)
			checkEmptyValuesInFlags(f, values)
			require.Equal(f, before, f.dumpAll())
		})
	}
}

// emptyValue is an empty value in one field.
type emptyValue struct {
	path   string // as in diagnostics, such as spec.rules[0].ports
	json   string
	isList bool // the field is a list
}

const firstRule = "spec.rules[0]"

// listEmptyValues returns the empty values that the restrictions below a field must reject.
func listEmptyValues(path string, parent schema.Field) (values []emptyValue) {
	if strings.HasPrefix(parent.Type, "list of ") {
		path += "[0]"
	}
	if path == firstRule {
		values = append(values, emptyValue{path: path, json: "{}"})
	}
	for _, field := range parent.Fields {
		fieldPath := path + "." + field.Name
		for _, text := range []string{`null`, `""`, `[]`, `{}`} {
			hasOwnMeaning := field.AllowsEmptyList && text == "[]" // see empty-values.txtar and routed-bad.txtar in model/testdata
			if field.Absent != "" && !hasOwnMeaning {
				values = append(values, emptyValue{path: fieldPath, json: text, isList: strings.HasPrefix(field.Type, "list of ")})
			}
		}
		values = append(values, listEmptyValues(fieldPath, field)...)
	}
	return values
}

// wrap returns JSON that has only the value, relative to the field at the path root.
func (v emptyValue) wrap(root string) string {
	text := v.json
	steps := strings.FieldsFunc(strings.TrimPrefix(v.path, root), func(r rune) bool { return r == '.' })
	for _, step := range slices.Backward(steps) {
		name, isList := strings.CutSuffix(step, "[0]")
		if isList {
			text = "[" + text + "]"
		}
		text = fmt.Sprintf("{%q: %s}", name, text)
	}
	return text
}

// documentWith returns the sample under a name, with the value in place of a field of its spec.
func (f *fixture) documentWith(name string, v emptyValue) map[string]any {
	data, err := model.MarshalDocument(f.created.Resources[0])
	require.NoError(f, err)
	var document map[string]any
	require.NoError(f, json.Unmarshal(data, &document))
	document["metadata"].(map[string]any)["name"] = name
	spec := document["spec"].(map[string]any)
	require.NoError(f, json.Unmarshal([]byte(v.wrap("spec")), &spec))
	return document
}

func (f *fixture) encodeJSON(value any) string {
	data, err := json.Marshal(value)
	require.NoError(f, err)
	return string(data) + "\n"
}

func (f *fixture) encodeYAML(values ...any) string {
	var out bytes.Buffer
	require.NoError(f, manifest.EncodeYAML(&out, values...))
	return out.String()
}

func checkEmptyValueInRequests(f *fixture, url string, v emptyValue) {
	info, _ := f.id.Kind.Info()
	collection := "/v1/vpcs/shop/" + info.Path
	if info.Global {
		collection = "/v1/" + info.Path
	}
	resource := collection + "/" + f.id.Name
	existing := f.documentWith(f.id.Name, v)

	type request struct{ method, path, mediaType, body, field string }
	requests := []request{
		{"PATCH", resource, api.MediaTypeMergePatch, v.wrap(""), v.path},
		{"PUT", resource, "application/json", f.encodeJSON(existing), v.path},
		{"PUT", resource, "application/yaml", f.encodeYAML(existing), v.path},
		{"POST", collection, "application/json", f.encodeJSON(f.documentWith("new", v)), v.path},
	}
	for _, path := range []string{"/v1/apply", "/v1/plan", "/v1/validate", "/v1/replace?version=" + model.Version(f.get())} {
		requests = append(requests, request{"POST", path, "application/json", f.encodeJSON(existing), v.path})
	}
	if field, inRule := strings.CutPrefix(v.path, firstRule); inRule && f.id.Kind == model.KindACL {
		field = strings.TrimPrefix(field, ".")
		requests = append(requests,
			request{"POST", resource + "/rules", "application/json", v.wrap(firstRule), field},
			request{"PUT", resource + "/rules/1", "application/json", v.wrap(firstRule), field})
	}
	for _, r := range requests {
		req, err := http.NewRequestWithContext(f.ctx, r.method, url+r.path, strings.NewReader(r.body))
		require.NoError(f, err)
		req.Header.Set("Content-Type", r.mediaType)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(f, err)
		var body struct{ Diagnostics diag.Diagnostics }
		require.NoError(f, json.NewDecoder(resp.Body).Decode(&body))
		require.NoError(f, resp.Body.Close())
		if r.path != "/v1/validate" { // which reports errors with status 200
			require.Equal(f, http.StatusUnprocessableEntity, resp.StatusCode, r)
		}
		d := f.requireEmptyValueError(body.Diagnostics, r.field, r)
		require.Positive(f, d.Line, r)
		rest := strings.Split(r.body, "\n")[d.Line-1][d.Column-1:]
		require.True(f, strings.HasPrefix(rest, v.json), "%v: the position is at %q", r, rest)
	}
}

// requireEmptyValueError returns the error that says that the field is empty.
func (f *fixture) requireEmptyValueError(diags diag.Diagnostics, field string, input any) diag.Diagnostic {
	problems := []string{"must not be null", "must not be empty", "must have at least one field that is not empty"}
	errs := diags.Errors()
	i := slices.IndexFunc(errs, func(d diag.Diagnostic) bool { return d.Field == field && slices.Contains(problems, d.Problem) })
	require.GreaterOrEqual(f, i, 0, "%v: no error about %s in:\n%s", input, field, diags)
	require.NotEmpty(f, errs[i].Fix, input)
	return errs[i]
}

// checkEmptyListInLiterals checks that the client does not omit an empty slice. For the other types,
// a Go literal cannot tell an empty value from an omitted field.
func checkEmptyListInLiterals(f *fixture, url string, v emptyValue) {
	if !v.isList || v.json != "[]" {
		return
	}
	var document model.Document
	require.NoError(f, json.Unmarshal([]byte(f.encodeJSON(f.documentWith(f.id.Name, v))), &document))
	literal := &model.Resource{Kind: document.Kind, Metadata: document.Metadata.Metadata, Spec: document.Spec}
	f.requireEmptyValueError(literal.Check(), v.path, "Check")

	c, err := client.New(client.Options{URL: url})
	require.NoError(f, err)
	defer c.Close()
	set := &model.Set{}
	set.Add(literal)
	errs := map[string]error{}
	_, errs["Create"] = c.Create(f.ctx, literal, client.CreateOptions{})
	_, errs["Put"] = c.Put(f.ctx, literal, client.WriteOptions{})
	_, errs["Apply"] = c.Apply(f.ctx, set, false, api.WaitNone)
	for method, err := range errs {
		var invalid *api.InvalidError
		require.ErrorAs(f, err, &invalid, "%s: %s", method, v.path)
		f.requireEmptyValueError(invalid.Diagnostics, v.path, method)
	}
}

// checkEmptyValuesInFiles puts all values in one file, each in a resource of its own.
func checkEmptyValuesInFiles(f *fixture, values []emptyValue) {
	var documents []any
	for i, v := range values {
		documents = append(documents, f.documentWith(fmt.Sprint("case-", i), v))
	}
	for _, file := range []string{f.encodeYAML(documents...), f.encodeJSON(map[string]any{"items": documents})} {
		for _, command := range []string{"validate", "plan", "apply"} {
			status, out := f.runWithInput(file, command, "-f", "-")
			require.Equal(f, 3, status, out)
			for i, v := range values {
				require.Contains(f, out, fmt.Sprintf("case-%d: %s: must ", i, v.path))
			}
		}
	}
}

// checkEmptyValuesInFlags passes an empty string to each flag of "acl rule add" that sets a restriction.
func checkEmptyValuesInFlags(f *fixture, values []emptyValue) {
	for _, v := range values {
		field, inRule := strings.CutPrefix(v.path, firstRule+".")
		hasFlag := f.id.Kind == model.KindACL && inRule && field != "icmp"
		if !hasFlag || v.json != `""` {
			continue
		}
		flag := "--" + strings.NewReplacer(".", "-", "Groups", "-groups").Replace(field)
		status, out := f.runWithInput("", "acl", "rule", "add", "shop/"+f.id.Name, "--protocol", "all", flag, "")
		require.NotZero(f, status, out)
		require.Contains(f, out, fmt.Sprintf("%q flag: must ", flag))
	}
}

// runWithInput runs a command that may fail, and returns its exit status and output.
func (f *fixture) runWithInput(input string, args ...string) (int, string) {
	cmd := exec.CommandContext(f.ctx, f.binary, append(args, "--nb", f.remote)...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	require.NotNil(f, cmd.ProcessState, err)
	return cmd.ProcessState.ExitCode(), string(out)
}
