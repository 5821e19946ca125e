// Package attributekey chooses the key for middleware and interceptor requests that name a policy
// and have attributes, but no explicit key.
//
// Normally the attributes form the key, as the policy specifies. A program that sets attributes
// only for tiers, conditions or weights omits the key attribute, and the client's address is used
// instead. A misspelt key attribute has the same effect, so suspicious cases are logged and
// counted. The address never replaces an attribute that an API key or a customer record supplies.
//
// The package does not parse requests of any protocol.
package attributekey
