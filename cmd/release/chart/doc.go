// Package chart holds Drossel's Helm chart, and the tests of the chart and of ../compose.yaml. The
// tests render the chart with Helm's library, and interpret the result as Kubernetes does.
//
// The package does not contain any code, and nothing in it is compiled into a program.
package chart
