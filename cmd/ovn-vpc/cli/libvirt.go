package cli

import (
	"context"
	"encoding/xml"
	"fmt"
	"strings"

	"github.com/google/uuid"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const interfaceHelp = `For one attachment, -o libvirt prints the interface element of a libvirt domain,
and -o virt-install the value for "virt-install --network". The attachment needs a
UUID as its interfaceID, or a plug of type tap with a name. The bridge is br-int.`

func isInterfaceFormat(output string) bool {
	return output == outputLibvirt || output == outputVirtInstall
}

// checkInterfaceKind returns an error if -o asks for an interface, and the kind has none.
func (a *app) checkInterfaceKind(kind model.Kind) error {
	if isInterfaceFormat(a.output) && kind != model.KindAttachment {
		return usageErrorf("-o %s works only for an attachment: use another output format", a.output)
	}
	return nil
}

// checkInterface returns an error if libvirt cannot connect a VM to an attachment.
func checkInterface(attachment *model.Resource) diag.Diagnostics {
	reject := func(field, problem, fix string) diag.Diagnostics {
		return diag.Diagnostics{attachment.FieldError(field, problem, fix)}
	}

	spec := attachment.Spec.(*model.AttachmentSpec)
	switch {
	case spec.Plug == nil:
		id, err := uuid.Parse(spec.InterfaceID)
		if err != nil {
			return reject("spec.interfaceID", "libvirt requires a UUID, not "+diag.Quote(spec.InterfaceID),
				"create or patch the attachment with --set interfaceID=$(uuidgen)")
		}
		// libvirt writes the canonical form to Open vSwitch, and OVN compares the IDs as strings.
		if id.String() != spec.InterfaceID {
			return reject("spec.interfaceID", "libvirt would change the spelling of this UUID, and OVN would not bind the port",
				"create or patch the attachment with --set interfaceID="+id.String())
		}
	case spec.Plug.Type != model.PlugTap:
		return reject("spec.plug.type", "a VM cannot use a plug of type "+string(spec.Plug.Type), "use the type tap, or no plug")
	case spec.Plug.Name == "":
		return reject("spec.plug.name", "libvirt needs the name of the tap, but only the agent knows a generated name",
			"create or patch the attachment with --set plug.name=NAME")
	}
	return nil
}

// printStoredInterface reads an attachment that has just been written, and prints its interface.
func (a *app) printStoredInterface(ctx context.Context, b backend, id model.ID) error {
	objects, err := b.Get(ctx, api.Filter{Kind: id.Kind, VPC: id.VPC, Name: id.Name})
	if err == nil && len(objects) == 0 {
		err = &api.NotFoundError{ID: id}
	}
	if err == nil {
		err = a.printInterface(objects)
	}
	if err != nil {
		// The cause is not wrapped, because exit code 3 would mean that nothing was written.
		return fmt.Errorf("the change was made, but printing the interface failed: %v (run: ovn-vpc get %s -o %s)",
			err, formatRef(id), a.output)
	}
	return nil
}

// printInterface prints the interface of the only attachment in objects, in the format of -o.
func (a *app) printInterface(objects []api.Object) error {
	if len(objects) != 1 {
		return usageErrorf("-o %s needs one attachment, but %d match: specify VPC/NAME", a.output, len(objects))
	}
	attachment := objects[0].Resource
	if err := api.Invalid(checkInterface(attachment)); err != nil {
		return err
	}
	status, ok := objects[0].Status.(*model.AttachmentStatus)
	if !ok || status.MTU == 0 {
		return fmt.Errorf("the status of %s has no MTU (upgrade the server, or check the VPC with ovn-vpc drift)", attachment.ID())
	}

	device := newLibvirtInterface(attachment.Spec.(*model.AttachmentSpec), status.MTU)
	if a.output == outputVirtInstall {
		a.printer.Printf("%s\n", device.formatVirtInstall())
		return nil
	}
	data, err := xml.MarshalIndent(device, "", "  ")
	if err != nil {
		return err
	}
	a.printer.PrintExact(string(data) + "\n")
	return nil
}

// libvirtInterface is a network interface of a domain (https://libvirt.org/formatdomain.html#network-interfaces).
// It has either Source and VirtualPort, or Target.
type libvirtInterface struct {
	XMLName     xml.Name            `xml:"interface"`
	Type        string              `xml:"type,attr"`
	Source      *libvirtSource      `xml:"source"`
	VirtualPort *libvirtVirtualPort `xml:"virtualport"`
	Target      *libvirtTarget      `xml:"target"`
	MAC         struct {
		Address model.MAC `xml:"address,attr"`
	} `xml:"mac"`
	Model struct {
		Type string `xml:"type,attr"`
	} `xml:"model"`
	MTU struct {
		Size int `xml:"size,attr"`
	} `xml:"mtu"`
}

type libvirtSource struct {
	Bridge string `xml:"bridge,attr"`
}

type libvirtVirtualPort struct {
	Type       string `xml:"type,attr"`
	Parameters struct {
		InterfaceID string `xml:"interfaceid,attr"`
	} `xml:"parameters"`
}

type libvirtTarget struct {
	Device  string `xml:"dev,attr"`
	Managed string `xml:"managed,attr"`
}

// newLibvirtInterface returns the interface of an attachment that has passed checkInterface.
func newLibvirtInterface(spec *model.AttachmentSpec, mtu int) libvirtInterface {
	var device libvirtInterface
	device.MAC.Address = spec.MAC
	device.Model.Type = "virtio"
	device.MTU.Size = mtu

	if spec.Plug != nil {
		device.Type = "ethernet"
		device.Target = &libvirtTarget{Device: spec.Plug.Name, Managed: "no"}
		return device
	}

	device.Type = "bridge"
	device.Source = &libvirtSource{Bridge: vswitchdb.DefaultBridge}
	device.VirtualPort = &libvirtVirtualPort{Type: "openvswitch"}
	device.VirtualPort.Parameters.InterfaceID = spec.InterfaceID
	return device
}

// formatVirtInstall returns the value for the option --network of virt-install(1).
func (i libvirtInterface) formatVirtInstall() string {
	var options []string
	if i.Target != nil {
		options = []string{
			"type=" + i.Type,
			"target.dev=" + i.Target.Device,
			"xpath1.set=./target/@managed=" + i.Target.Managed, // virt-install 4 has no option for this attribute
		}
	} else {
		options = []string{
			"bridge=" + i.Source.Bridge,
			"virtualport.type=" + i.VirtualPort.Type,
			"virtualport.parameters.interfaceid=" + i.VirtualPort.Parameters.InterfaceID,
		}
	}
	options = append(options, "mac="+string(i.MAC.Address), "model="+i.Model.Type, fmt.Sprintf("mtu.size=%d", i.MTU.Size))
	return strings.Join(options, ",")
}
