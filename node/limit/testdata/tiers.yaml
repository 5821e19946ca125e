version: 1
policies:
  api:
    key: [user]
    limits: [{rate: 2/min}]
    tiers: {pro: {limits: [{rate: 4/min}]}}
