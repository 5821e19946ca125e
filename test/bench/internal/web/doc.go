// Package web is the workload of the middleware benchmarks. It does not use anything that older
// releases of Drossel lack, so that it can be built with them.
package web
