package resp

import "github.com/drossel-dev/drossel/bucket/cell"

// A library groups the scripts of one library that share the notes differs and refused. See Script
// for their meaning.
type library struct {
	name, differs, refused string
	scripts                []scriptVersion
}

type scriptVersion struct {
	sha1, versions string
	run            runner
}

// Notes for Script.Differs and Script.Refused.
const (
	rateChangeNote  = "If its rate changes, a bucket keeps its time until full, not its number of tokens."
	clientStateNote = "It decides in the client, and stores state that is not a counter. Use a policy."

	movingWindowNote = "A moving window above 1,000 counts a hit for up to a sixteenth of the window too long. " +
		"Before 3.1.6, costs above 1 can exceed the limit with Redis; here they cannot."
	resetNote     = "A reset of all keys needs a key_prefix without : and /, and a client that is not a cluster client."
	springNote    = "A burst below half of the rate is enforced; with Redis it limits nothing. " + rateChangeNote
	redisRateNote = "Times are integers and not floats, so Remaining can be higher by one. " +
		"AllowAtMost of v9.0 acts as that of v9.1: it does not round to whole tokens."
	traefikNote = "A bucket is kept until it is full; Redis forgets it after a pause, " +
		"and then admits a whole burst. " + rateChangeNote
	apisixNote    = "A changed limit applies at once, and not from the next window on."
	limitConnNote = "It keeps the IDs of requests. Use a policy with in_flight."
	upstashNote   = "Its client speaks HTTP, and not the Redis protocol. Use the JSON API."
)

// libraries lists all known scripts. DESIGN.md explains how to add a script.
var libraries = []library{
	{name: "rate-limit-redis", scripts: []scriptVersion{
		{"3f424a504987d231baa2e19159bb5def8ad32f87", "3.0.0 to 4.2.0", withKey(expressHit(cell.EndsEarly))},
		{"b829ec02dca78a148dfc75dd3c86f488ed007c68", "4.2.1 to 4.2.2", withKey(expressHit(0))},
		{"81dbecea94d2d10514719b20ed51faf711529d9d", "4.2.3 to 5.0.0", withKey(expressHit(cell.EndsEarly | cell.Restart))},
		{"895b92e1712734e1b464999be23953485475357b", "6.0.0 to 6.0.1", withKey(oneHit(cell.EndsEarly | cell.Restart))},
		{"6aeb97ed6086dcdeafdc6fda3999a0d0e38ec96a", "4.1.1 to 6.0.1", withKey(expressGet)},
	}},
	{name: "rate-limiter-flexible", scripts: []scriptVersion{
		{"a1de965f42e177aa339706bd580f049065eca79a", "2.0.0 to 11.7.1", withKey(flexibleHit)},
		{"0aa93fe6a34317527000a66828426c0ae2104618", "11.7.1 (RateLimiterValkey)", withKey(flexibleHit)},
	}},
	{name: "hono-rate-limiter", scripts: []scriptVersion{ // its other scripts are those of rate-limit-redis
		{"77bdf75bdec9b69ffcb9fe1fc0a7a2e3f397532e", "0.5.4", withKey(honoRefund)},
	}},
	{name: "@fastify/rate-limit", scripts: []scriptVersion{
		{"3f481dd9e75a7c63c2facb091af19e1ab17f2cc7", "9.0.0 to 9.1.0", withKey(fastifyHitWithBan)},
		{"f80d0c65a05e27559602a2b43fbe989df31fc5f6", "10.0.0 to 10.1.0", withKey(fastifyHit(0))},
		{"b72d57bf75a045b8d6f72ca5b553e356583723f0", "10.2.0 to 10.2.2", withKey(fastifyHit(0))},
		{"b8a19d47785922bb04e7a9fdb49e90d89be1b8af", "10.3.0 to 11.3.0", withKey(fastifyHit(cell.RenewFromZero))},
		{"4c7d9ef62b3d4f8efd8d11d5d2fd1a56b1e723bc", "11.1.0 to 11.3.0", withKey(peek)},
		{"c43d1245d5500bac51b51a1703d337401846a9fc", "11.3.0", withKey(fastifyRefund)},
	}},
	{name: "NestJS throttler storage", scripts: []scriptVersion{
		{"f7788d43191d9ad66c866e8c63f3c3e361391849", "0.3.3 to 0.4.4", withKey(oneHit(cell.EndsEarly))},
		{"f1e0da9c495676ab6904eb80db1f2811d5347f58", "0.5.0 to 0.5.1; 1.0.0 to 1.2.0", withKeys(2, 0, nestHit)},
	}},
	{name: "ulule/limiter", scripts: []scriptVersion{
		{"f74233f556d3f99c50b61169cf8aa8d5deb63fb2", "v3.8.0 to v3.11.2", withKey(ululeHit)},
		{"566f5c6a17e5fddb9a10bf389f754edd0d899c61", "v3.8.0 to v3.11.2", withKey(peek)},
	}},
	{name: "limits (Python)", scripts: []scriptVersion{
		{"0d23cf1ccf81ad1452ccf307e1938d99997a6073", "1.2.1 to 2.0.0", withKey(limitsHit)},
		{"3558e5e19feda4d6fca7bd2770e9373874ec3b20", "2.0.1 to 2.0.3", withKey(limitsHit)},
		{"ab9a35aa62ed8fa50cf1c655a522698512c9b126", "2.1.0 to 2.2.0", withKey(limitsHit)},
		{"628bd136a573a06b346879695681af12ccef300f", "2.3.0 to 5.8.0", withKey(limitsHit)},
		{"e8ac2a60cb040b0dbb56815a1e9c6fd032ce62e7", "4.1 to 5.8.0", withKeys(2, 1, slidingHit)},
		{"e7a0a27d4101baabb124af209bb0245197a359a1", "4.1 to 5.8.0", withKeys(2, 1, slidingRead)},
	}},
	{name: "limits (Python)", differs: movingWindowNote, scripts: []scriptVersion{
		{"58b7a533b964deb88619477d00ec760fb128cfa0", "1.1 to 2.0.0", withKey(movingHitOrPeek)},
		{"1eca691a56ca835a50c472369426d284ce87a308", "2.0.1 to 2.0.3", withKey(movingHitOrPeek)},
		{"6b7cb6e1a2dd5a08f7f1a05e72887ef4cf07d050", "2.1.0 to 2.2.0", withKey(movingHit)},
		{"d2a3aeb88bc5648c36fed2636c03c52d5ae2ce18", "2.3.0 to 2.4.0", withKey(movingHit)},
		{"d19f37c18768a509dbf1310a257bfc35be65609f", "2.5.0 to 3.1.5", withKey(movingHit)},
		{"bec85d5af0739203306474d2cac591c3d6f907d2", "3.1.6 to 3.4.0", withKey(movingHit)},
		{"19c9778cd6391e2ee9f90aa518bf56256d15b4ae", "3.5.0 to 4.8.0", withKey(movingHit)},
		{"741eab638ba93ed71020bb821c45c022d0fa02c4", "5.0.0 to 5.8.0", withKey(movingHit)},
		{"483380da055523f0629b7e5e5a0c16e220cec863", "1.0.0 to 2.0.0", withKey(movingReadSeconds(newest))},
		{"55ea128427847aaf1f0b2dde4895a9ff47d31a82", "2.0.1 to 2.0.3", withKey(movingReadSeconds(newest))},
		{"3136f0028c572d2959b5cdc5ec15b287fab6a9ff", "2.1.0 to 3.9.0", withKey(movingReadSeconds(newest))},
		{"bf95c654b6be0a54713252ef2362a25546faf877", "3.10.0 to 3.14.1", withKey(movingReadSeconds(oldest))},
		{"f2ef2962263bbe72f66f5bbd0da234e74d880068", "4.0.0 to 4.8.0", withKey(movingRead)},
		{"ad795214f59fe26d6fdec07973836dd16586f5ec", "5.0.0 to 5.8.0", withKey(movingRead)},
	}},
	{name: "limits (Python)", differs: resetNote, scripts: []scriptVersion{
		{"f69f21c685021728c599a717d6e00ca22b89d69e", "1.2.0 to 1.5.1", resetAll},
		{"73c9b8f504c33418c74f79a3ac7be749c54004f4", "1.6 to 2.0.0", resetAll},
		{"6023fa0c94eea9ab84967f346307e879a66ac9f9", "2.0.1 to 2.0.3", resetAll},
		{"f2994557f1daca13bfef97c2a31ca4b174e031ca", "2.1.0 to 5.8.0", resetAll},
	}},
	{name: "Spring Cloud Gateway", differs: springNote, scripts: []scriptVersion{
		{"eec77786d43c65f7fd568900b5d2b63b692318dc", "2.0.0 to 2.2.2", withKeys(2, 0, springHit)},
		{"9d491aea731237273f4274f9ed9660b432b23791", "2.2.3 to 3.0.5", withKeys(2, 0, springHit)},
		{"76a566c51f92d8f643d16e0ef0101663d5380dba", "3.0.6 to 4.0.0", withKeys(2, 0, springHit)},
		{"775635cca91092477cbcee85fd800accb6adc4b2", "4.0.1 to 4.2.7", withKeys(2, 0, springHit)},
		{"0ad5736ed1c04aae6ec194376c784b89b8c08a7a", "4.3.0 to 5.1.0", withKeys(2, 0, springHit)},
	}},
	{name: "go-redis/redis_rate", differs: redisRateNote, scripts: []scriptVersion{
		{"ed56c8a55853f0875fb1b3ec6a5f0d599ae50fb7", "v9.0.1 to v9.0.2", withKey(redisRateRounded)},
		{"b51fcf1fec2622e401ecd1495ba719a525362891", "v9.1.0", withKey(redisRate(0))},
		{"f52a5b566060d79fd321d695df55bc918339c4aa", "v9.1.1 to v9.1.2, v10.0.0 to v10.0.1", withKey(redisRate(0))},
		{"879df209aa81c6045299275bd92eddc98dc3ba7d", "v9.0.1 to v9.0.2", withKey(redisRate(cell.AtMost))},
		{"a6aad3b47e739a75dad60abfc23778c5cf863397", "v9.1.0", withKey(redisRate(cell.AtMost))},
		{"054143318f521948424aa25df61d7f7ba835a9d7", "v9.1.1 to v9.1.2, v10.0.0 to v10.0.1",
			withKey(redisRate(cell.AtMost))},
	}},
	{name: "Traefik", differs: traefikNote, scripts: []scriptVersion{
		{"a82138cfb0cc9aa6e05d666c1f912744aefbe711", "3.6.12 to 3.7.1", withKey(traefikHit)},
		{"7d2a5c0821964964e7f36858db0f3c4a49951c4d", "3.8.0", withKey(traefikHit)},
	}},
	{name: "APISIX limit-count", differs: apisixNote, scripts: []scriptVersion{
		{"bb0479e9cabd04f159303e3f9c6a6a168dff2f01", "2.10.0 to 2.12.1", withKey(apisixHit(1, apisixRemaining))},
		{"533ce5b4ac29007b7027350d5e617f5e03b4a78d", "2.13.0 to 3.1.0", withKey(apisixHit(1, apisixRemaining))},
		{"7d33b3fe1f1ee11cb307d28b29c667e2c38bb047", "3.2.0 to 3.2.2", withKey(apisixHit(1, apisixRemainingAndTTL))},
		{"a6c8920a2a771731d5551d404f57f63491af8fac", "3.3.0 to 3.17.0", withKey(apisixHit(1, apisixRemainingAndTTL))},
	}},
	{name: "APISIX limit-count", scripts: []scriptVersion{
		{"4290663dbaf4059eff26fa6a41958a298e9391b5", "3.18.0", withKey(apisixHit(0, apisixCountAndTTL))},
		{"5b7b75040e06c0502cc28fd12042cd25a8188ef1", "3.18.0", withKey(apisixSliding)},
		{"fe0c3e6fee43291d2787c16f6f01fa01f24630e8", "3.18.0", withKey(apisixAdd)},
	}},
	{name: "APISIX limit-req", differs: rateChangeNote, scripts: []scriptVersion{
		{"f31f43545aa96f31eba19631911616483ff2ec73", "3.17.0 to 3.18.0", withKey(apisixRequest)},
	}},
	{name: "Kong", scripts: []scriptVersion{
		{"c0c8112b7b72f6e62996d9728dce30fac38286b6", "3.4.0 to 3.9.3", withKey(kongHit)},
		{"5d30863604236a151eb61aae06fd7c8ba051d3e0", "3.4.0 to 3.9.3", withKey(kongSync)},
	}},
	{name: "APISIX limit-conn", refused: limitConnNote, scripts: []scriptVersion{
		{"d654c7957e3bb57876cd996b6a2709b35f05b955", "3.15.0 to 3.18.0", nil},
	}},
	{name: "throttled", refused: clientStateNote, scripts: []scriptVersion{
		{"ebd682e30de074a6919bde872b507734c7c3ebe5", "v2.15.0", nil},
	}},
	{name: "bucket4j", refused: clientStateNote, scripts: []scriptVersion{
		{"c0569386b0382069581dfaa1a8d241140bc0eeb4", "8.11.0 to 8.19.0", nil},
		{"1fed031c105d7c0315b3fc2e4a75e697247264f5", "8.11.0 to 8.19.0", nil},
		{"535b2fd00a12a23393fe15cf99599ecc51cd3007", "8.11.0 to 8.19.0", nil},
		{"9450de540565d89de15092a716555821601f128b", "8.11.0 to 8.19.0", nil},
	}},
	{name: "@upstash/ratelimit", refused: upstashNote, scripts: []scriptVersion{
		{"0fa9c90dc1d0dad21151e74386e59530a377c65d", "0.4.4 to 1.0.1", nil},
		{"375e8c55641c07e85ce7154463000f11d3abe109", "1.0.3", nil},
		{"b13943e359636db027ad280f1def143f02158c13", "1.1.1 to 2.0.7", nil},
		{"472e55443b62f60d0991028456c57815a387066d", "2.0.8", nil},
		{"b2efc02798c8e9b471a10f9b1d5745db89923ff3", "2.1.0 to 2.2.3", nil},
		{"44b366ac3ebd2eed87395e10481fc8a177f4dbd3", "0.4.4 to 1.0.1", nil},
		{"ae4802a9916a31174ad87bee0251593305dfc24b", "1.0.3", nil},
		{"e1391e429b699c780eb0480350cd5b7280fd9213", "1.1.1 to 2.0.6", nil},
		{"9b7842963bd73721f1a3011650c23c0010848ee3", "2.0.7", nil},
		{"977fb636fb5ceb7e98a96d1b3a1272ba018efdae", "2.0.8", nil},
		{"74740bb3d7792848093cdef586b6b6037c455fd6", "2.1.0 to 2.2.3", nil},
		{"020d50063e82405b8f437fa9cdbe084dcfc2d450", "0.4.4", nil},
		{"ae937bd405fc3d477702b7f072e7badb5a8b42cb", "1.0.0 to 1.0.1", nil},
		{"5bece90aeef8189a8cfd28995b479529e270b3c6", "1.0.3 to 2.0.6", nil},
		{"d1f857ebbdaeca90ccd2cd4eada61d7c8e5db1ca", "2.0.7", nil},
		{"b35c5bc0b7fdae7dd0573d4529911cabaf9d1d89", "2.0.8", nil},
		{"a9873a8026b509e99a49a0e5a2049756c693c384", "2.1.0", nil},
		{"d60be5bd3d83482ae229309f1f7425424f891204", "2.2.0 to 2.2.3", nil},
		{"5e209e83cb1af7b9ec0b9c3e76b5cd51768adaf6", "0.4.4 to 1.0.1", nil},
		{"c26b12703dd137939b9a69a3a9b18e906a2d940f", "1.0.3 to 2.0.8", nil},
		{"1861a700bafe96c833a483af6b1c28a8897cfdb0", "2.1.0 to 2.2.3", nil},
		{"8c4c341934502aee132643ffbe58ead3450e5208", "1.1.1 to 2.0.7", nil},
		{"40515c9dd0a08f8584f5f9b593935f6a87c1c1c3", "2.0.8", nil},
		{"823cb2a5a902d69681244f5e28e5ebb8f2a89edd", "2.1.0 to 2.2.3", nil},
		{"65a73ac5a05bf9712903bc304b77268980c1c417", "1.1.1 to 2.0.7", nil},
		{"ee3a3265fad822f83acad23f8a1e2f5c0b156b03", "2.0.8", nil},
		{"7ca36169e0fc9caedd81b4eef8e99854c157f9b5", "2.1.0 to 2.2.3", nil},
		{"67f84c3691a7a22a78a9a3761b836ea40ef9dd0d", "1.1.1 to 1.2.1", nil},
		{"a15be2bb1db2a15f7c82db06146f9d08983900d0", "2.0.0 to 2.0.7", nil},
		{"deb03663e8af5a968deee895dd081be553d2611b", "2.0.8", nil},
		{"40daf4a441df736f5c99f8b77bbe176c909e5de4", "2.1.0 to 2.2.3", nil},
		{"54bd274ddc59fb3be0f42deee2f64322a10e2b50", "1.1.1 to 2.2.0", nil},
		{"2456e0596b0cba036df5871178532f4b28305d5c", "2.2.3", nil},
	}},
}
