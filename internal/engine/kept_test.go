package engine_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

func (f *fixture) replace(text string) {
	f.t.Helper()
	require.NoError(f.t, editing(put(text))(f))
}

func (f *fixture) shopSpec() *model.VPCSpec {
	return f.get(id("VPC shop")).Resource.Spec.(*model.VPCSpec)
}

func TestApplyResetsAKeptFieldOnlyIfItsFilesHadSetIt(t *testing.T) {
	t.Parallel()
	guest := func(field string) string { return attachment("a", "app", field) }
	migrating := func(field string) string { return attachment("a", "app", "chassis: hv1", field) }
	f := newFixture(t, "")

	for _, c := range []struct {
		name, value string
		document    func(field string) string
	}{
		{"deletionProtection", "true", shopWith},
		{"logConnections", "true", shopWith},
		{"chassis", "hv1", guest},
		{"interfaceID", "vm-1", guest},
		{"plug", "{type: tap}", guest},
		{"bandwidth", "{egress: 10Mbps}", guest},
		{"migratingTo", "hv2", migrating},
		{"chassis", "[a]", func(field string) string { return gateway("g", field) }},
	} {
		omitting := c.document("")
		setting := c.document(c.name + ": " + c.value)
		resource := load(omitting).Resources[0].ID()

		f.run(resource.Kind.Noun()+" "+c.name, shop+publicNetwork(10, 29), func(t *testing.T, f *fixture) {
			isSet := func() bool {
				return slices.Contains(f.get(resource).Resource.KeptFieldsInUse(), c.name)
			}
			f.apply(omitting)

			// The files of another manager set the field, and drop it again.
			f.as("operator").apply(setting)
			require.False(t, f.apply(omitting).Changed())
			f.as("operator").apply(omitting)
			require.False(t, isSet())

			// A command sets it. An apply without prune does not take it over.
			f.replace(setting)
			require.False(t, f.apply(setting).Changed())
			require.False(t, f.apply(omitting).Changed())
			require.True(t, isSet())

			// The user copies it into the files, and later removes it.
			rest := strings.Replace(shop, shopWith(""), "", 1)
			if resource.Kind != model.KindVPC {
				rest = shop
			}
			f.pruneOnce(rest + setting)
			f.pruneOnce(rest + omitting)
			require.False(t, isSet())
		})
	}
}

func TestApplyResetsAKeptFieldThatItSetsToItsDefault(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.replace(shopWith("deletionProtection: true, logConnections: true"))
	f.replace(attachment("a", "app", "chassis: hv1, interfaceID: vm-1, plug: {type: tap}"))

	f.apply(shopWith("deletionProtection: false") + attachment("a", "app", "interfaceID: shop/a, plug: {type: none}"))
	require.Equal(t, []string{"logConnections"}, f.get(id("VPC shop")).Resource.KeptFieldsInUse())
	require.Equal(t, []string{"chassis"}, f.get(id("Attachment a")).Resource.KeptFieldsInUse())
}

func TestFieldBelongsToWhoeverChangedItLast(t *testing.T) {
	t.Parallel()
	on := func(chassis string) string { return attachment("a", "app", "chassis: "+chassis) }
	f := newFixture(t, shop+on("hv1"))

	// A file that sets a field overrides a command. That also ends the migration.
	f.replace(on("hv1, migratingTo: hv2"))
	f.apply(on("hv2"))
	require.Equal(t, "hv2", f.attachment("a").Chassis)
	require.Empty(t, f.attachment("a").MigratingTo)

	f.replace(on("hv3"))
	require.False(t, f.apply(attachment("a", "app")).Changed())

	// A field stays while the files of any manager set it.
	f.pruneOnce(shop + on("hv3"))
	f.as("app").pruneOnce(on("hv3"))
	f.pruneOnce(shop + attachment("a", "app"))
	require.Equal(t, "hv3", f.attachment("a").Chassis)
	f.as("app").pruneOnce(attachment("a", "app"))
	require.Empty(t, f.attachment("a").Chassis)
}

func TestApplyClosesWhatACommandHasOpened(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+attachment("a", "app"))
	f.replace(attachment("a", "app", "chassis: hv1, portSecurity: false"))

	f.apply(attachment("a", "app"))
	require.True(t, f.attachment("a").HasPortSecurity())
	require.Equal(t, "hv1", f.attachment("a").Chassis)
}

func TestOmittedOfferingStillLimitsTheFiles(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.apply(offering("small", "attachments: 1") + shopWith("offering: small"))
	require.False(t, f.apply(shop).Changed())

	tooMany := shop + attachments("a", "app", 2)
	f.requireRejected(tooMany, "permits 1")
	found, err := f.Validate(f.ctx, load(tooMany))
	require.NoError(t, err)
	require.NotEmpty(t, found.FilterByCode(diag.CodeLimit))

	f.replace(shopWith(""))
	require.Empty(t, f.shopSpec().Offering)
}

func TestVPCRemembersSinceWhenItLogsDeniedPackets(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	readSince := func() time.Time { return f.get(id("VPC shop")).Resource.State.LoggingSince }

	f.apply(shopWith("logDenied: true"))
	began := readSince()
	require.NotZero(t, began)

	f.apply(shopWith("logDenied: true, mtu: 1400"))
	require.Equal(t, began, readSince())

	f.apply(shop)
	require.Zero(t, readSince())
}

func TestRollbackKeepsTheRecordingAndRestoresTheOwnersOfFields(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.apply(shopWith("deletionProtection: true"))
	f.apply(shopWith("logConnections: true"))
	began := f.get(id("VPC shop")).Resource.State.RecordingSince

	f.rollBack(0)
	require.True(t, f.shopSpec().DeletionProtection)
	require.True(t, f.shopSpec().LogConnections)
	require.Equal(t, began, f.get(id("VPC shop")).Resource.State.RecordingSince)

	f.apply(shop)
	require.Empty(t, f.get(id("VPC shop")).Resource.KeptFieldsInUse())
}

func TestCascadingRollbackOfProtectedVPCNeedsApproval(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop)
	f.apply(shopWith("deletionProtection: true") + webTier + attachment("a", "web"))
	cascade := api.RollbackOptions{Cascade: true}

	// The protection counts, although the rollback removes it.
	for _, isDryRun := range []bool{true, false} {
		err := f.with(engine.Options{ChangeOptions: api.ChangeOptions{DryRun: isDryRun}}).tryRollback(cascade)
		requireCode(t, err, diag.CodeProtected, "Attachment shop/a")
	}
	require.NoError(t, f.with(engine.Options{ChangeOptions: api.ChangeOptions{ApprovePrune: true}}).tryRollback(cascade))
	require.Empty(t, f.attachmentNames())

	// The rollback of an unconfirmed change deletes only what that change has added, and must not wait for anyone.
	f.apply(shopWith("deletionProtection: true"))
	f.applyProvisional(webTier + attachment("a", "web"))
	require.NoError(t, f.tryRollback(cascade))
	require.Empty(t, f.attachmentNames())
}
