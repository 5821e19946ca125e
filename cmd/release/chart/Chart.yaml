apiVersion: v2
name: drossel
description: A rate limiter that runs as a cluster of its own and needs no Redis
type: application
version: 0.1.0
appVersion: "0.1.0"
kubeVersion: ">=1.30.0-0" # the first version whose preStop hook can sleep without a shell
home: https://github.com/drossel-dev/drossel
sources: [https://github.com/drossel-dev/drossel]
keywords: [rate limit, quota, api gateway, llm]
annotations:
  artifacthub.io/license: Apache-2.0
