// Package migratecmd defines the commands for evaluating Drossel and migrating to it: replay, redis
// and differences.
//
// It does not parse or simulate traffic (cmd/internal/weblog and cmd/internal/replay do), or
// convert the configuration of other limiters (policycmd does).
package migratecmd
