# A service that limits requests with Rack::Attack. main.go describes its API.
require 'rack'
require 'rack/attack'
require 'redis'
require 'webrick'

Rack::Attack.cache.store = Redis.new(url: "redis://#{ARGV.fetch(0)}", timeout: 60)
Rack::Attack.throttle('test', limit: ->(req) { req.env['limit'] }, period: ->(req) { req.env['period'] }) { |req| req.env['key'] }
app = Rack::Attack.new(->(_) { [200, {}, []] })

server = WEBrick::HTTPServer.new(BindAddress: '127.0.0.1', Port: 0, AccessLog: [])
server.mount_proc('/') do |req, res|
  limit, seconds, key, verb = req.path.split('/').last(4)
  # Windows begin at multiples of the period in Unix time. A long window must not end during a test, so it lasts until 2106.
  period = seconds.to_i < 3600 ? seconds.to_i : 2**32
  if verb == 'reset'
    Rack::Attack.cache.reset_count("test:#{key}", period)
  else
    env = Rack::MockRequest.env_for('/', 'limit' => limit.to_i, 'period' => period, 'key' => key)
    res.status = app.call(env).first
    res['X-RateLimit-Remaining'] = [limit.to_i - env.dig('rack.attack.throttle_data', 'test', :count), 0].max
  end
end
puts "127.0.0.1:#{server[:Port]}"
$stdout.flush
server.start
