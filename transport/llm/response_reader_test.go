package llm

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"runtime"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// frameOf returns a frame of Bedrock's streams.
func frameOf(kind, name, payload string) string {
	header := string(byte(len(kind))) + kind + "\x07" + string(binary.BigEndian.AppendUint16(nil, uint16(len(name)))) + name
	b := binary.BigEndian.AppendUint32(nil, uint32(len(header)+len(payload)+16))
	b = binary.BigEndian.AppendUint32(b, uint32(len(header)))
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
	b = append(b, header+payload...)
	return string(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

func invoked(event string) string {
	return frameOf(":event-type", "chunk", `{"bytes":"`+base64.StdEncoding.EncodeToString([]byte(event))+`","p":"abc"}`)
}

func packed(text string) string {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	for line := range strings.Lines(text) {
		_, _ = z.Write([]byte(line)) // a buffer takes all
		_ = z.Flush()
	}
	_ = z.Close()
	return b.String()
}

const chatChunk = `data: {"object":"chat.completion.chunk","choices":[{"delta":{"content":"Hm, yes."}}]%s}` + "\n\n"

// answers are what APIs say, and what must be read of it. What is broken off, or compared, is given by other fields of Usage.
var answers = map[string]struct {
	body string
	want Usage
}{
	"chat, parts inside": {
		`{"object":"chat.completion","choices":[{"message":{"content":"a"}}],"usage":{"prompt_tokens":100,"completion_tokens":50,` +
			`"prompt_tokens_details":{"cached_tokens":64,"cache_write_tokens":8},"completion_tokens_details":{"reasoning_tokens":30}}}`,
		Usage{Form: OpenAIChat, Input: 100, CachedInput: 64, CacheWrite: 8, Output: 50, Reasoning: 30, Counted: true, Ended: true},
	},
	"chat, nothing generated": {
		`{"object":"chat.completion","choices":[],"usage":{"prompt_tokens":3,"completion_tokens":0}}`,
		Usage{Form: OpenAIChat, Input: 3, Counted: true, Ended: true},
	},
	"all zero at the end is a number": {
		`{"object":"chat.completion","choices":[],"usage":{"prompt_tokens":0,"completion_tokens":0}}`,
		Usage{Form: OpenAIChat, Counted: true, Ended: true},
	},
	"all zero in between is none": {
		fmt.Sprintf(chatChunk, `,"usage":{"prompt_tokens":0,"completion_tokens":0}`),
		Usage{Form: OpenAIChat},
	},
	"chat, streamed": {
		fmt.Sprintf(chatChunk, `,"usage":null`) + `data: {"choices":[],"usage":{"prompt_tokens":7,"completion_tokens":9}}` + "\n\ndata: [DONE]\n\n",
		Usage{Form: OpenAIChat, Input: 7, Output: 9, Counted: true, Ended: true},
	},
	"the event with the usage is the last, without [DONE] and its empty line": {
		fmt.Sprintf(chatChunk, "") + `data: {"choices":[],"usage":{"prompt_tokens":7,"completion_tokens":9}}` + "\n\ndata: [DONE]",
		Usage{Form: OpenAIChat, Input: 7, Output: 9, Counted: true, Ended: true},
	},
	"counts grow, and are never added": {
		fmt.Sprintf(chatChunk, `,"usage":{"prompt_tokens":7,"completion_tokens":1}`) + fmt.Sprintf(chatChunk, `,"usage":{"prompt_tokens":7,"completion_tokens":4}`),
		Usage{Form: OpenAIChat, Input: 7, Output: 4, Counted: true},
	},
	"Groq's earlier streams": {
		`data: {"object":"chat.completion.chunk","choices":[{"delta":{},"finish_reason":"stop"}],"x_groq":{"usage":{"prompt_tokens":7,"completion_tokens":4}}}` +
			"\n\ndata: [DONE]\n\n",
		Usage{Form: OpenAIChat, Input: 7, Output: 4, Counted: true, Ended: true},
	},
	"both kinds of names": {
		`{"object":"chat.completion","usage":{"prompt_tokens":100,"completion_tokens":5,"cache_read_input_tokens":60,"input_tokens":40,"output_tokens":5}}`,
		Usage{Form: OpenAIChat, Input: 100, CachedInput: 60, Output: 5, Counted: true, Ended: true},
	},
	"a model may write of usage": {
		`{"object":"chat.completion","choices":[{"message":{"content":"{\"usage\":{\"prompt_tokens\":999}}\\"}}],"usage":{"prompt_tokens":1,"completion_tokens":2}}`,
		Usage{Form: OpenAIChat, Input: 1, Output: 2, Counted: true, Ended: true},
	},
	"no counts": {
		`{"object":"chat.completion","usage":{"prompt_tokens":-5,"completion_tokens":1e300,"total_tokens":NaN}}`,
		Usage{Form: OpenAIChat, Ended: true},
	},
	"a usage that is no tokens": {`{"usage":{"type":"duration","seconds":9}}`, Usage{Ended: true}},
	"xAI's thoughts, beside": {
		`{"object":"chat.completion","usage":{"prompt_tokens":10,"completion_tokens":5,"total_tokens":45,"completion_tokens_details":{"reasoning_tokens":30}}}`,
		Usage{Form: OpenAIChat, Input: 10, Output: 35, Reasoning: 30, Counted: true, Ended: true},
	},
	"Gemini's thoughts, inside": {
		`{"candidates":[{"finishReason":"STOP"}],"usageMetadata":{"promptTokenCount":10,"candidatesTokenCount":35,"thoughtsTokenCount":30,"totalTokenCount":45}}`,
		Usage{Form: Gemini, Input: 10, Output: 35, Reasoning: 30, Counted: true, Ended: true},
	},
	"an error after 200": {
		fmt.Sprintf(chatChunk, "") + `data: {"error":{"message":"x"}}` + "\n\n",
		Usage{Form: OpenAIChat, Failed: true},
	},
	"responses, broken off by the limit": {
		`data: {"type":"response.created","response":{"object":"response","error":null,"usage":null}}` + "\n\n" +
			`data: {"type":"response.incomplete","response":{"usage":{"input_tokens":20,"input_tokens_details":{"cached_tokens":5},"output_tokens":8,` +
			`"output_tokens_details":{"reasoning_tokens":2}}}}`,
		Usage{Form: OpenAIResponses, Input: 20, CachedInput: 5, Output: 8, Reasoning: 2, Counted: true, Ended: true},
	},
	"embeddings": {
		`{"object":"list","data":[{"embedding":[0.25,-1e-3,2]}],"usage":{"prompt_tokens":12,"total_tokens":12}}`,
		Usage{Form: OpenAIEmbeddings, Input: 12, Counted: true, Ended: true},
	},
	"messages, parts beside": {
		`{"type":"message","content":[{"type":"text","text":"a"}],"usage":{"input_tokens":10,"cache_read_input_tokens":200,"cache_creation_input_tokens":30,` +
			`"cache_creation":{"ephemeral_5m_input_tokens":30},"output_tokens":44,"output_tokens_details":{"thinking_tokens":40}}}`,
		Usage{Form: AnthropicMessages, Input: 240, CachedInput: 200, CacheWrite: 30, Output: 44, Reasoning: 40, Counted: true, Ended: true},
	},
	"messages, counts in one event or the other": {
		"event: message_start\r\n" + `data: {"type":"message_start","message":{"usage":{"input_tokens":50,"cache_read_input_tokens":9,"output_tokens":1}}}` + "\r\n\r\n" +
			`data: {"type":"message_delta","usage":{"input_tokens":0,"output_tokens":12}}` + "\r\n\r\n" + `data: {"type":"message_stop"}`,
		Usage{Form: AnthropicMessages, Input: 59, CachedInput: 9, Output: 12, Counted: true, Ended: true},
	},
	"messages, broken off": {
		`data: {"type":"message_start","message":{"usage":{"input_tokens":50,"output_tokens":1}}}` + "\n\n" + "event: error\ndata: {}\n\n",
		Usage{Form: AnthropicMessages, Input: 50, Output: 1, Counted: true, Failed: true},
	},
	"Gemini, thoughts and tools beside": {
		`{"candidates":[{"finishReason":"STOP"}],"usageMetadata":{"promptTokenCount":90,"cachedContentTokenCount":70,"toolUsePromptTokenCount":5,` +
			`"candidatesTokenCount":4,"thoughtsTokenCount":21}}`,
		Usage{Form: Gemini, Input: 95, CachedInput: 70, Output: 25, Reasoning: 21, Counted: true, Ended: true},
	},
	"Gemini, a list that grows, cut off": {
		`[{"candidates":[{"content":{"parts":[{"text":"a"}]}}],"usageMetadata":{"promptTokenCount":9,"candidatesTokenCount":1}},` + "\r\n" + `{"candi`,
		Usage{Form: Gemini, Input: 9, Output: 1, Counted: true},
	},
	"Gemini, a prompt that is refused": {
		`data: {"promptFeedback":{"blockReason":"SAFETY"},"usageMetadata":{"promptTokenCount":9}}` + "\n\n",
		Usage{Form: Gemini, Input: 9, Counted: true, Ended: true},
	},
	"Bedrock's converse": {
		frameOf(":event-type", "messageStart", `{"role":"assistant"}`) +
			frameOf(":event-type", "metadata", `{"usage":{"inputTokens":6,"outputTokens":7,"cacheReadInputTokens":10,"cacheWriteInputTokens":1}}`),
		Usage{Form: BedrockConverse, Input: 17, CachedInput: 10, CacheWrite: 1, Output: 7, Counted: true, Ended: true},
	},
	"Bedrock's invoke": {
		invoked(`{"type":"message_start","message":{"usage":{"input_tokens":5,"output_tokens":1}}}`) +
			invoked(`{"type":"content_block_delta","delta":{"type":"text_delta","text":"ab"}}`) +
			invoked(`{"type":"message_delta","usage":{"output_tokens":8}}`) +
			invoked(`{"type":"message_stop","amazon-bedrock-invocationMetrics":{"inputTokenCount":5,"outputTokenCount":8}}`),
		Usage{Form: AnthropicMessages, Input: 5, Output: 8, Counted: true, Ended: true},
	},
	"Bedrock, slowed down": {
		frameOf(":exception-type", "throttlingException", `{"message":"x"}`),
		Usage{Form: BedrockConverse, Failed: true},
	},
	"Ollama's own": {
		`{"message":{"content":"a"},"done":false}` + "\n" + `{"message":{"content":""},"done":true,"prompt_eval_count":11,"eval_count":2}` + "\n",
		Usage{Form: Ollama, Input: 11, Output: 2, Counted: true, Ended: true},
	},
	"Ollama's own, cut off": {`{"response":"a","done":false}` + "\n", Usage{Form: Ollama}},
	"after a long wait": {
		"\n\n \r\n" + `{"object":"chat.completion","usage":{"prompt_tokens":1,"completion_tokens":2.0}}`,
		Usage{Form: OpenAIChat, Input: 1, Output: 2, Counted: true, Ended: true},
	},
	"legal and rare": {
		"\xef\xbb\xbf: comment\rid: 1\rretry: 5\rdata:{\rdata:\"object\":\"text_completion\",\"choices\":[],\rdata:\"usage\":{\"prompt_tokens\"\rdata:: 4,\"completion_tokens\":5}}\r\r",
		Usage{Form: OpenAICompletions, Input: 4, Output: 5, Counted: true, Ended: true},
	},
	"cache writes by lifetime, the model and the tier": {
		`data: {"type":"message_start","message":{"model":"c-1","usage":{"input_tokens":1,"cache_creation_input_tokens":30,"output_tokens":1,` +
			`"cache_creation":{"ephemeral_5m_input_tokens":10,"ephemeral_1h_input_tokens":20},"service_tier":"priority"}}}` + "\n\n" +
			`data: {"type":"message_delta","usage":{"cache_creation_input_tokens":30,"output_tokens":9,"iterations":null}}` + "\n\n",
		Usage{Form: AnthropicMessages, Input: 31, CacheWrite: 30, CacheWrite1h: 20, Output: 9, Counted: true, Model: "c-1", ServiceTier: "priority"},
	},
	"the last tier of a response applies": {
		`data: {"type":"response.created","response":{"model":"o\/1","service_tier":"auto"}}` + "\n\n" +
			`data: {"type":"response.completed","response":{"service_tier":"default","tools":[{"model":"x"}]}}` + "\n\n",
		Usage{Form: OpenAIResponses, Ended: true, Model: "o/1", ServiceTier: "standard"},
	},
	"Vertex AI's tier": {
		`{"modelVersion":"g-1","usageMetadata":{"promptTokenCount":9,"trafficType":"ON_DEMAND_FLEX","promptTokensDetails":[{"tokenCount":9}]}}`,
		Usage{Form: Gemini, Input: 9, Counted: true, Ended: true, Model: "g-1", ServiceTier: "flex"},
	},
	"a compaction and an advisor are added": {
		`{"type":"message","usage":{"input_tokens":120,"output_tokens":30,"speed":"fast","service_tier":"standard","iterations":[` +
			`{"type":"compaction","input_tokens":160000,"cache_read_input_tokens":7,"output_tokens":3000},` +
			`{"input_tokens":500,"output_tokens":50,"model":"big","type":"advisor_message"},{"type":"message","input_tokens":120,"output_tokens":30}]}}`,
		Usage{Form: AnthropicMessages, Input: 160627, CachedInput: 7, Output: 3080, Counted: true, Ended: true, ServiceTier: "fast"},
	},
	"a compaction that the first event has counted is counted once": {
		`data: {"type":"message_start","message":{"usage":{"input_tokens":900,"output_tokens":1}}}` + "\n\n" +
			`data: {"type":"message_delta","usage":{"output_tokens":0,"iterations":[{"type":"compaction","input_tokens":900,"output_tokens":40}]}}` + "\n\n",
		Usage{Form: AnthropicMessages, Input: 900, Output: 40, Counted: true},
	},
	"a fallback after a refusal without output": {
		`data: {"type":"message_start","message":{"model":"first","usage":{"input_tokens":535,"output_tokens":1}}}` + "\n\n" +
			`data: {"type":"content_block_start","content_block":{"type":"fallback","from":{"model":"first"},"to":{"model":"second"}}}` + "\n\n" +
			`data: {"type":"message_delta","usage":{"output_tokens":26,"iterations":[{"type":"message","input_tokens":535,"output_tokens":0},` +
			`{"type":"fallback_message","input_tokens":412,"output_tokens":26}]}}` + "\n\n",
		Usage{Form: AnthropicMessages, Input: 412, Output: 26, Counted: true, Partial: true, Model: "second"},
	},
	"a streamed interaction": {
		`data: {"event_type":"interaction.created","interaction":{"model":"g","status":"in_progress"}}` + "\n\n" +
			`data: {"event_type":"interaction.completed","interaction":{"usage":{"total_input_tokens":120,"total_cached_tokens":100,` +
			`"total_output_tokens":20,"total_thought_tokens":10,"total_tokens":155,"input_tokens_by_modality":[{"tokens":120}]}}}` + "\n\n",
		Usage{Form: GeminiInteractions, Input: 120, CachedInput: 100, Output: 30, Reasoning: 10, Counted: true, Ended: true, Model: "g"},
	},
	"only a total": {`{"usage":{"total_tokens":70}}`, Usage{Counted: true, Partial: true, Ended: true}},
	"an unknown count": {
		`{"usage":{"input_tokens":5,"output_tokens":6,"steps":[{"search_tokens":900}]}}`,
		Usage{Input: 5, Output: 6, Counted: true, Partial: true, Ended: true},
	},
	"an unknown count that the total explains": {
		`{"usage":{"input_tokens":5,"output_tokens":6,"total_tokens":11,"text_tokens":3}}`,
		Usage{Input: 5, Output: 6, Counted: true, Ended: true},
	},
	"a background response": {`{"object":"response","status":"queued","usage":null}`, Usage{Form: OpenAIResponses, Partial: true, Ended: true}},
	"a plain error":         {`{"type":"error","error":{"type":"invalid_request_error"}}`, Usage{Ended: true, Failed: true}},
	"Mistral's":             {`{"object":"error","message":"x"}`, Usage{Ended: true, Failed: true}},
	"no JSON":               {"<html>busy</html>", Usage{}},
	"nothing":               {"", Usage{}},
	"no frame":              {"\x00\x00\x00\x20 something else altogether", Usage{}},
}

func TestReader(t *testing.T) {
	for name, a := range answers {
		t.Run(name, func(t *testing.T) {
			for _, body := range []string{a.body, packed(a.body)} {
				for _, size := range []int{1, 2, 3, 7, 50, max(1, len(body))} {
					got := read([]byte(body), size)
					got.textBytes, got.chunks = 0, 0
					if got != a.want {
						t.Errorf("in pieces of %d:\n%+v, want\n%+v", size, got, a.want)
					}
				}
			}
		})
	}
}

// TestReaderCutOff: whatever is missing at the end of a packed answer, all that came before counts.
func TestReaderCutOff(t *testing.T) {
	body := packed(`data: {"type":"message_start","message":{"usage":{"input_tokens":50,"output_tokens":1}}}` + "\n\n" + `data: {"type":"ping"}` + "\n\n")
	if u := read([]byte(body[:len(body)-20]), 9); u.Input != 50 || u.Ended {
		t.Errorf("%+v, want an input of 50 that has not ended", u)
	}
}

// TestReaderGuess: of an answer that does not say it, the text tells what was generated at least.
func TestReaderGuess(t *testing.T) {
	stream := strings.Repeat(fmt.Sprintf(chatChunk, ""), 3) // of 8 bytes each
	for body, want := range map[string]int64{stream: 6, strings.ReplaceAll(stream, "Hm, yes.", "a"): 3, strings.ReplaceAll(stream, "Hm, yes.", ""): 0} {
		if u := read([]byte(body), 10); u.generated() != want {
			t.Errorf("%+v: %d were generated, want %d", u, u.generated(), want)
		}
	}
}

// TestReaderMemory: what a Reader keeps does not grow with a line.
func TestReaderMemory(t *testing.T) {
	machine.Heavy(t)
	part := bytes.Repeat([]byte("word "), 20_000)
	for _, begin := range []string{`data: {"choices":[{"delta":{"content":"`, `{"data":[{"b64_json":"`, "", "data"} {
		var r Reader
		_, _ = r.Write([]byte(begin))
		_, _ = r.Write(part)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range 500 { // 50 MB
			_, _ = r.Write(part)
		}
		runtime.ReadMemStats(&after)
		if grown := after.TotalAlloc - before.TotalAlloc; grown > 64<<10 {
			t.Errorf("a line that begins with %q took %d bytes", begin, grown)
		}
	}
}
