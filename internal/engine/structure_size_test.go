package engine_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

const (
	paddingBytes = 16_000
	tooLarge     = "but the limit is 4096 KiB"
)

// padded adds an annotation of that many bytes to a document.
func padded(document string, size int) string {
	return strings.Replace(document, "metadata: {", "metadata: {annotations: {a: "+strings.Repeat("x", size)+"}, ", 1)
}

func marshalStored(t *testing.T, resources ...*model.Resource) string {
	var all strings.Builder
	for _, r := range resources {
		data, err := model.MarshalStored(r)
		require.NoError(t, err)
		all.Write(data)
	}
	return all.String()
}

// newNearlyFullFixture returns shop with so many ACLs that there is room for one more padding, but not for two.
func newNearlyFullFixture(t *testing.T) *fixture {
	f := newFixture(t, shop)
	room := model.MaxStructureBytes - len(marshalStored(t, f.export()...)) - paddingBytes*3/2
	var filling strings.Builder
	for i := 0; room > 0; i++ {
		document := padded(acl(fmt.Sprint("filling-", i)), min(room, paddingBytes))
		filling.WriteString(document)
		room -= len(marshalStored(t, load(document).Resources...))
	}
	f.apply(filling.String())
	return f
}

func TestStructureSizeIsLimited(t *testing.T) {
	t.Parallel()
	testflag.LongOnly(t)
	f := newNearlyFullFixture(t)
	f.storeEachKind()
	first := padded(acl("app"), paddingBytes)
	second := padded(shopWith(""), paddingBytes)

	t.Log("two changes of only metadata compete for the room")
	f.intercept(f.preempt(applying(first)))
	requireCode(t, f.tryApply(second), diag.CodeLimit, "VPC shop: metadata.name", tooLarge, "shorter annotations")

	t.Log("an edit is limited too, but an attachment is not")
	requireCode(t, errorOf(f.Edit(f.ctx, create(padded(expectClosed, paddingBytes)))), diag.CodeLimit, tooLarge)
	f.apply(padded(attachment("a", "app"), paddingBytes))

	t.Log("one change can move the padding")
	f.apply(acl("app") + second)
	require.NoError(t, errorOf(f.Rollback(f.ctx, "shop", api.RollbackOptions{}, api.WaitNone)))

	t.Log("a VPC that is stored above the limit cannot grow")
	for _, name := range []string{"x", "y"} {
		f.apply(acl(name))
	}
	for _, name := range []string{"x", "y"} {
		f.setEntry("record/ACL/shop/"+name, "spec", marshalStored(t, load(padded(acl(name), paddingBytes)).Resources...))
	}
	f.requireRejected(webTier, tooLarge)

	t.Log("it can take guests, get back a lost record, and shrink")
	f.apply(attachment("b", "app"))
	f.destroyEntry("record/ACL/shop/x")
	f.apply(padded(acl("x"), paddingBytes))
	f.setEntry("record/ACL/shop/x", "spec", "nonsense")
	f.with(engine.Options{OverwriteCorrupt: true}).apply(padded(acl("x"), paddingBytes))
	f.apply(acl("x") + webTier)
	requireCode(t, errorOf(f.Rollback(f.ctx, "shop", api.RollbackOptions{}, api.WaitNone)), diag.CodeLimit, tooLarge)
	f.delete("VPC shop")
	f.requireEmpty()
}
