// Package packages builds Drossel's Linux packages: a .deb for Debian and an .rpm for Fedora, and
// their derivatives. Both contain the program, a systemd unit, settings and example policies.
// Installing one creates a service user, and an admin token and a cluster secret that later
// installations never change.
//
// The package does not build the program or sign anything.
package packages
