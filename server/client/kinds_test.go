package client

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

func TestEveryKindHasACollection(t *testing.T) {
	for _, kind := range model.Kinds() {
		method := reflect.ValueOf(&Client{}).MethodByName(string(kind) + "s")
		require.True(t, method.IsValid(), "add the method %ss to kinds.go", kind)
		collection := method.Call(nil)[0]
		require.Equal(t, string(kind), collection.FieldByName("kind").String())

		info, _ := kind.Info()
		var status any = NoStatus{}
		if info.NewStatus != nil {
			status = info.NewStatus()
		}
		item := reflect.Zero(collection.MethodByName("Get").Type().Out(0).Elem())
		require.IsType(t, info.NewSpec(), item.FieldByName("Spec").Interface())
		require.IsType(t, status, item.FieldByName("Status").Interface())
	}
}
