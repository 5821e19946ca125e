// Package llm limits calls to language models by the tokens that they actually use.
//
// The cost of a call is known only when its response has ended. Tokens are therefore reserved
// before the call is sent, and the reservation is settled with the usage that the API reports.
// Transport does this for programs that call such an API, and Gateway for an http.Handler that
// proxies calls. Both use a Limiter, such as a node. Reader extracts the usage from a response as
// it streams by, in the formats of OpenAI, Anthropic, Gemini, Bedrock, Ollama and the many
// compatible servers.
//
//	Reserve ── denied ──► 429
//	   │
//	 Begin ──► the API ──► the response streams by ──► Settle with its usage
//	                           │
//	            the caller disconnects ──► drain the response, or cancel it and settle an estimate
//
// The package has no tokenizer. It estimates the prompt from the request and reserves that in full,
// and it bills an estimate if a response reports no usage. It does not see WebSocket sessions, or
// batches whose results are fetched later: see Classify.
//
// # Files
//
//	gateway, transport, options  the entry points
//	request*                     which endpoint a call uses, its body, and the estimate of its prompt
//	call*                        a call from its reservation to its settlement, or its rejection
//	response*                    decoding a response, and finding its usage
package llm
