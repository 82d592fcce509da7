package cli

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"github.com/ovn-vpc/ovn-vpc/internal/tlsfiles"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

func TestFilesWithByteOrderMarkAreRead(t *testing.T) {
	for name, fileEncoding := range map[string]encoding.Encoding{
		"UTF-8":    unicode.UTF8BOM,
		"UTF-16LE": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		save := func(t *testing.T, text string) string {
			encoded, err := fileEncoding.NewEncoder().String(text)
			require.NoError(t, err)
			return writeConfig(t, encoded)
		}

		t.Run(name+"/spec", func(t *testing.T) {
			path := save(t, "apiVersion: ovn-vpc/v1\r\nkind: VPC\r\nmetadata: {name: a, description: Büro}\r\nspec: {cidrs: [10.0.0.0/8]}\r\n")
			inputs, _ := manifest.ReadPaths([]string{path}, nil)
			set, diags := manifest.Load(inputs...)
			require.Empty(t, diags)
			require.Equal(t, "Büro", set.Resources[0].Metadata.Description)
		})

		t.Run(name+"/draft", func(t *testing.T) {
			d := &draft{path: save(t, "# header\nkind: VPC\n")}
			require.NoError(t, d.load())
			require.Equal(t, "kind: VPC\n", d.body)
		})

		t.Run(name+"/configuration", func(t *testing.T) {
			file, err := readConfigFile(save(t, "owner: lab\r\n"), []string{"owner"})
			require.NoError(t, err)
			require.Equal(t, configFile{"owner": "lab"}, file)
		})

		t.Run(name+"/token", func(t *testing.T) {
			token, err := client.TokenFile(save(t, "secret\r\n"))()
			require.NoError(t, err)
			require.Equal(t, "secret", token)
		})

		t.Run(name+"/token file of the server", func(t *testing.T) {
			path := save(t, "alice viewer shop cert:CN=alice")
			require.NoError(t, appendToTokenFile(path, "bob viewer shop cert:CN=bob"))

			data, err := os.ReadFile(path)
			require.NoError(t, err)
			grants, err := auth.ParseGrants(path, data)
			require.NoError(t, err)
			require.Len(t, grants, 2)
			require.Equal(t, []string{"alice", "bob"}, []string{grants[0].Name, grants[1].Name})
		})

		t.Run(name+"/PEM", func(t *testing.T) {
			ca := newTestCA(t)
			ca.issueCert("ca", nil, nil)
			saveCopy := func(file string) string {
				data, err := os.ReadFile(ca.file(file))
				require.NoError(t, err)
				return save(t, string(data))
			}

			_, err := tlsfiles.ReadPool(saveCopy("ca.pem"))
			require.NoError(t, err)
			_, err = tlsfiles.ReadKeyPair(saveCopy("ca.pem"), saveCopy("ca.key"))
			require.NoError(t, err)
		})
	}
}
