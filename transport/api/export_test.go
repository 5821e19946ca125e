package api

// LookUpHost lets tests replace the resolver.
var LookUpHost = &lookUpHost
