package remote

import (
	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/command/output"
)

// AddQueryFlags adds the flags of a command that queries a node and prints a table.
func AddQueryFlags(cmd *cobra.Command, addr *string) {
	AddAddrFlags(cmd, addr)
	cmd.Flags().Bool("json", false, "print as JSON")
	output.AddWideFlag(cmd)
}

// AddAddrFlags adds the flags of a command that calls a node.
func AddAddrFlags(cmd *cobra.Command, addr *string) {
	cmd.Flags().StringVar(addr, "addr", "127.0.0.1:7080", "`HOST:PORT` of a node's HTTP API")
	addConnection(cmd)
}

// AddChangeFlags adds the flags of a command whose change a node records in its audit log.
func AddChangeFlags(cmd *cobra.Command, addr *string) {
	AddAddrFlags(cmd, addr)
	output.AddJSONFlag(cmd)
	cmd.Flags().String("reason", "", "`TEXT` to record in the audit log as the reason for this change")
}
