package api_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A client of a server gets the fields with the tag json:"-" empty. A method that used one would return nonsense there.
func TestNoFunctionUsesAFieldThatAServerOmits(t *testing.T) {
	names, err := filepath.Glob("*.go")
	require.NoError(t, err)
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		if !strings.HasSuffix(name, "_test.go") {
			file, err := parser.ParseFile(positions, name, nil, 0)
			require.NoError(t, err)
			files = append(files, file)
		}
	}

	// Without the imported packages there are errors, but the package's own fields are still resolved.
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Error: func(error) {}}
	_, _ = config.Check("api", positions, files, info)

	isOmitted := map[types.Object]bool{}
	for _, expression := range info.Types {
		if fields, isStruct := expression.Type.(*types.Struct); isStruct {
			for i := range fields.NumFields() {
				if reflect.StructTag(fields.Tag(i)).Get("json") == "-" {
					isOmitted[fields.Field(i)] = true
				}
			}
		}
	}
	require.NotEmpty(t, isOmitted)

	for name, object := range info.Uses {
		assert.False(t, isOmitted[object], "%s uses %s", positions.Position(name.Pos()), name)
	}
}
