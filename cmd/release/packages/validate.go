package packages

import (
	"debug/elf"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/semver"
)

// machines maps each supported GOARCH to its ELF machine type.
var machines = map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}

// validate returns an error that lists all invalid fields.
func (in Input) validate() error {
	var errs []error
	if v := "v" + in.Version; !semver.IsValid(v) || semver.Canonical(v)+semver.Build(v) != v {
		errs = append(errs, fmt.Errorf("the version is %q, want one such as 1.2.3", in.Version))
	}
	if in.Time.IsZero() {
		errs = append(errs, errors.New("the time is missing: builds are not reproducible without it"))
	}
	if machine, known := machines[in.Arch]; !known {
		errs = append(errs, fmt.Errorf("the architecture is %q, want amd64 or arm64", in.Arch))
	} else if err := validateProgram(in.Binary, machine); err != nil {
		errs = append(errs, fmt.Errorf("%s: %w", in.Binary, err))
	}
	for _, name := range in.Manuals {
		if section := strings.TrimPrefix(filepath.Ext(name), "."); len(section) != 1 || section < "1" || section > "9" {
			errs = append(errs, fmt.Errorf("the manual page %s has no section, want a name such as drossel.1", name))
		}
	}
	for shell := range in.Completions {
		if completions[shell] == nil {
			errs = append(errs, fmt.Errorf("there is a completion for %q, want bash, zsh or fish", shell))
		}
	}
	return errors.Join(errs...)
}

// validateProgram returns an error unless a file is a static Linux binary for machine.
func validateProgram(name string, machine elf.Machine) error {
	f, err := elf.Open(name)
	if err != nil {
		return fmt.Errorf("not a Linux binary: %w", err)
	}
	defer f.Close()
	if f.Machine != machine {
		return fmt.Errorf("it is a program for %v, want one for %v", f.Machine, machine)
	}
	if slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		return errors.New("it needs a C library, and distributions have different ones: build it with CGO_ENABLED=0")
	}
	return nil
}
