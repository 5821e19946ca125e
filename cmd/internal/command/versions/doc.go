// Package versions names the release and the build of this program, and knows the policy language
// level of each release. It both formats and parses the line that "drossel version" prints.
//
// It does not know the cluster version, which the nodes agree on.
package versions
