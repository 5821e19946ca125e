package main

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

func TestPythonVersion(t *testing.T) {
	for version, want := range map[string]string{
		"1.2.3": "1.2.3", "1.2.3-rc.1": "1.2.3rc1", "1.2.3-alpha2": "1.2.3a2", "1.2.3-beta.10": "1.2.3b10",
		"1.2.3-Nightly-x.7": "1.2.3.dev0+nightly.x.7", "1.2.3--": "1.2.3.dev0",
	} {
		if got := pythonVersion(version); got != want {
			t.Errorf("pythonVersion(%q) = %q, want %q", version, got, want)
		}
	}
}

// inspectWheel verifies the hashes of the wheel in its argument, and uses the installed package.
const inspectWheel = `
import base64, csv, hashlib, importlib.metadata, importlib.resources, sys, zipfile
import drossel, drossel.asgi, drossel.wsgi

wheel = zipfile.ZipFile(sys.argv[1])
*names, record = wheel.namelist()
hashes = {row[0]: row[1] for row in csv.reader(wheel.read(record).decode().splitlines())}
for name in names:
    digest = base64.urlsafe_b64encode(hashlib.sha256(wheel.read(name)).digest()).rstrip(b"=")
    assert hashes[name] == "sha256=" + digest.decode(), name
drossel.Drossel().close()
typed = importlib.resources.files("drossel").joinpath("py.typed").is_file()
print(importlib.metadata.version("drossel"), typed, *(r.split(">")[0] for r in importlib.metadata.requires("drossel")))
`

// testWheel installs the wheel into an empty project. httptools comes from the client's test environment.
func testWheel(t *testing.T, wheel string) {
	env, err := filepath.Abs(cmp.Or(os.Getenv("DROSSEL_TEST_PYTHON_ENV"), "../../transport/clients/python/.venv"))
	if err != nil {
		t.Fatal(err)
	}
	python, project := filepath.Join(env, "bin", "python"), t.TempDir()
	if _, err := os.Stat(python); err != nil {
		machine.Lacks(t, "the Python client's development dependencies", "see transport/clients/python/README.md")
	}
	_, err = output(t.Context(), project, python, "-m", "pip", "install", "--no-index", "--no-deps", "--target", ".", wheel)
	if err != nil {
		t.Fatal(err)
	}
	got, err := output(t.Context(), project, python, "-c", inspectWheel, wheel)
	if want := pythonVersion(version[1:]) + " True httptools"; err != nil || got != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}
