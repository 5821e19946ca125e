// Package provider is a mock of language model APIs: OpenAI's chat completions and transcriptions,
// Anthropic's messages, and Gemini's content generation. It records what it charges for each call,
// so that tests can compare that with what a limiter has booked.
//
// It does not interpret prompts. A token is a word, and a response has max_tokens words.
//
// [Account] adds what an account stores and pays for besides text.
package provider
