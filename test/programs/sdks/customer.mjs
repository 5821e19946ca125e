// Calls the LLM proxy with the providers' SDKs, of which only the base URL and the key are set.
//
// Standard input is a JSON list of {sdk, scenario, url, key, prompt}. Standard output has one line
// for each: how its call has ended.
import fs from 'node:fs';
import Anthropic from '@anthropic-ai/sdk';
import {GoogleGenAI} from '@google/genai';
import OpenAI, {toFile} from 'openai';

const maxTokens = 20;
const upload = () => toFile(Buffer.alloc(50_000, 7), 'clip.wav', {type: 'audio/wav'});

const sdks = {
  openai(url, apiKey, prompt) {
    const client = new OpenAI({baseURL: `${url}/v1`, apiKey});
    const body = model => ({model, max_tokens: maxTokens, messages: [{role: 'user', content: prompt}]});
    return {
      plain: async () => (await client.chat.completions.create(body('m'))).choices[0].message.content,
      async *stream(model, signal) {
        for await (const chunk of await client.chat.completions.create({...body(model), stream: true}, {signal})) {
          yield chunk.choices[0].delta.content ?? ''; // throws on a usage chunk, which was not requested
        }
      },
      multipart: async () => (await client.audio.transcriptions.create({model: 'm', prompt, file: await upload()})).text,
      list: () => client.models.list(),
      retrieve: async model => (await client.models.retrieve(model)).id,
      files: async () => client.files.create({purpose: 'user_data', file: await upload()}),
    };
  },
  anthropic(baseURL, apiKey, prompt) {
    const client = new Anthropic({baseURL, apiKey});
    const body = model => ({model, max_tokens: maxTokens, messages: [{role: 'user', content: prompt}]});
    return {
      plain: async () => (await client.messages.create(body('m'))).content[0].text,
      async *stream(model, signal) {
        for await (const event of await client.messages.create({...body(model), stream: true}, {signal})) {
          yield event.delta?.text ?? '';
        }
      },
      list: () => client.models.list(),
      retrieve: async model => (await client.models.retrieve(model)).id,
      files: async () => client.beta.files.upload({file: await upload()}),
    };
  },
  gemini(baseUrl, apiKey, contents) {
    const client = new GoogleGenAI({httpOptions: {baseUrl}, apiKey});
    const body = (model, abortSignal) => ({model, contents, config: {maxOutputTokens: maxTokens, abortSignal}});
    return {
      plain: async () => (await client.models.generateContent(body('m'))).text,
      async *stream(model, signal) {
        for await (const chunk of await client.models.generateContentStream(body(model, signal))) {
          yield chunk.text ?? '';
        }
      },
      list: () => client.models.list(),
      retrieve: async model => (await client.models.get({model})).name,
      files: () => client.files.upload({file: new Blob(['text'], {type: 'text/plain'})}),
    };
  },
};

async function collect(stream) {
  let text = '';
  for await (const part of stream) text += part;
  return text;
}

const scenarios = {
  plain: sdk => sdk.plain(),
  budget: sdk => sdk.plain(),
  stranger: sdk => sdk.plain(),
  multipart: sdk => sdk.multipart(),
  files: sdk => sdk.files(),
  streamed: sdk => collect(sdk.stream('m')),
  broken: sdk => collect(sdk.stream('cut')),
  forbidden: sdk => sdk.plain(),
  retrieve: sdk => sdk.retrieve('org/tiny'),
  async list(sdk) {
    const names = [];
    for await (const model of await sdk.list()) names.push(model.id ?? model.name);
    return names.join(' ');
  },
  stopped: sdk => scenarios.aborted(sdk),
  async aborted(sdk) {
    const controller = new AbortController();
    await sdk.stream('slow', controller.signal).next();
    controller.abort();
    return '';
  },
};

for (const {sdk, scenario, url, key, prompt} of JSON.parse(fs.readFileSync(0, 'utf8'))) {
  try {
    const text = await scenarios[scenario](sdks[sdk](url, key, prompt));
    console.log(`${text.split(' ').filter(Boolean).length} words`);
  } catch (e) {
    console.log(`error ${e.status ?? 'without status'}: ${JSON.stringify(e.message)}`);
  }
}
