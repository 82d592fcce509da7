#!/bin/bash
# Writes LICENSE and third-party-licenses.txt for the Go program in the directory $1 into the directory $2.
# $GOOS and $GOARCH select the platform. It fails if the program links a module that has no license file.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "$0")/.."
export LC_ALL=C
program=$1
output=$2

# list_packages prints MODULE@VERSION, the module's directory and the package's directory, for each package
# that the program links from another repository.
list_packages() {
	local go_license_dir
	go list -C "$program" -deps -f $'{{with .Module}}{{.Path}}@{{.Version}}\t{{.Dir}}\t{{$.Dir}}{{end}}' . |
		grep -v '^github.com/ovn-vpc/ovn-vpc[@/]'
	# Distributions remove the standard library's license from GOROOT. The module x/sys has the same files.
	go_license_dir=$(go list -C "$program" -m -f '{{.Dir}}' golang.org/x/sys)
	printf 'std@%s\t%s\t%s\n' "$(go env GOVERSION)" "$go_license_dir" "$go_license_dir"
}

# list_files prints MODULE@VERSION, the module's directory and a file in it, for each license or notice
# that applies to a package on standard input. A package may have its own, or be in a directory that has.
list_files() {
	local module module_dir dir files file
	while IFS=$'\t' read -r module module_dir dir; do
		files=
		while [[ $dir == "$module_dir"* ]]; do
			files+=$(find "$dir" -maxdepth 1 -type f -iregex '.*/\(licen[cs]e\|copying\|notice\|patents\)[^/]*' ! -name '*.go')$'\n'
			dir=${dir%/*}
		done
		if ! grep -qiE '/(licen[cs]e|copying)[^/]*$' <<<"$files"; then
			echo "$0: module $module has no license file in $module_dir" >&2
			return 1
		fi
		while read -r file; do
			[ -z "$file" ] || printf '%s\t%s\t%s\n' "$module" "$module_dir" "${file#"$module_dir"/}"
		done <<<"$files"
	done
}

install -m 644 LICENSE "$output/"
{
	# Section 3.2 of the MPL requires telling the recipients where to get the source code.
	cat <<-'END'
		This program includes the following software, unmodified.

		The source code of each Go module, including those under the Mozilla Public License 2.0,
		is available under its license with "go mod download MODULE@VERSION", and from the repository
		that https://pkg.go.dev/MODULE@VERSION links to. "std" is the standard library of Go.

	END
	list_packages | list_files | sort -u | while IFS=$'\t' read -r module module_dir file; do
		printf '== %s: %s\n\n' "$module" "$file"
		cat "$module_dir/$file"
		printf '\n\n'
	done
	if [ "$program" = cmd/ovn-vpc ]; then
		printf 'The web console includes the following npm packages.\n\n'
		cat server/console/static/assets/licenses.txt
	fi
} >"$output/third-party-licenses.txt"
