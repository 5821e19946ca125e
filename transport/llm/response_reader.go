package llm

// A Form is the response format of an API.
type Form string

// The forms that Reader recognizes. vLLM, Ollama, llama.cpp, Mistral, DeepSeek, Groq and others
// also use OpenAIChat.
const (
	OpenAIChat         Form = "openai-chat"         // /v1/chat/completions
	OpenAICompletions  Form = "openai-completions"  // /v1/completions
	OpenAIResponses    Form = "openai-responses"    // /v1/responses
	OpenAIEmbeddings   Form = "openai-embeddings"   // /v1/embeddings
	AnthropicMessages  Form = "anthropic-messages"  // /v1/messages, also through Bedrock's invoke
	Gemini             Form = "gemini"              // :generateContent and :streamGenerateContent
	GeminiInteractions Form = "gemini-interactions" // /v1beta/interactions
	BedrockConverse    Form = "bedrock-converse"    // /converse and /converse-stream
	Ollama             Form = "ollama"              // /api/chat and /api/generate
	LlamaCpp           Form = "llama.cpp"           // /completion and /infill
)

// Usage is the token usage that a response reports. The totals always include their parts,
// whichever convention the API uses.
type Usage struct {
	// Form is the format of the response, or "" if it is not known yet.
	Form Form
	// Input is the whole prompt, and Output all that was generated.
	Input, Output int64
	// CachedInput was read from the provider's cache, and CacheWrite written to it. Both are parts of Input.
	CachedInput, CacheWrite int64
	// CacheWrite1h is the part of CacheWrite that is kept for an hour. The rest is kept for 5 minutes.
	CacheWrite1h int64
	// Reasoning is the part of Output that the model spent on reasoning.
	Reasoning int64
	// Counted reports that the response contained the counts above. Until Ended, they are lower
	// bounds.
	Counted bool
	// Partial reports that the counts above may be too low although the response is complete: its usage has a
	// shape that Reader understands only in part, or the work goes on in the background.
	Partial bool
	// Ended reports that the response is complete. Otherwise it is still in progress, or was
	// truncated.
	Ended bool
	// Failed reports that the response is an error or was interrupted by one, which can happen
	// after status 200.
	Failed bool

	// Model is the model that answered, as the response names it; "" if it names none.
	Model string
	// ServiceTier is the tier that served the call, such as "standard", "flex" or "priority"; "" if the
	// response names none. OpenAI's "default" and Vertex AI's "ON_DEMAND" are "standard", and Anthropic's
	// fast mode and Bedrock's optimized latency are "fast".
	ServiceTier string

	region    string // Anthropic's inference_geo
	textBytes int64  // bytes of generated text seen so far
	chunks    int64  // number of strings that the text came in
}

// generated returns a lower bound of the output: the reported count or, if larger, an estimate from
// the text. A token has about four bytes, and each chunk of a stream has at least one token.
func (u *Usage) generated() int64 {
	return max(u.Output, (u.textBytes+3)/4, u.chunks)
}
