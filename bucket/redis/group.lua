-- One group of limits on one key, decided by the clock of Redis: all or none. KEYS[1] is a hash with the state of each limit, by its tag,
-- t@, the latest instant seen, o@, which chunks are out, r@, what refunds have to know, and of each asker, by @ and his name, what was done for him; it is there until
-- u@ at least. n@ is the number of limits, unless that is 1, p@ has the inactive ones, and d@ those
-- whose draining the last attempt has ended. What there is of reservations is said where they begin. All numbers are whole and below 2^53, which is as far as those of Lua are exact; instants are
-- microseconds of Unix time.
--
-- ARGV: what to do (take, look, debit, give, refund or book), the instant (0: now; for another nothing expires), how many limits, and for each
--   its tag, its algorithm, its cost (-1: it is skipped, as in bucket.Skipping), and
--   bucket, pacer: tokens per period (C/P, reduced), the most it holds (of a pacer how much may be ahead), and of a pacer parts on top
--   log, counters, fixed, first: the window and what it admits
--   calendar: what it admits, a number that names period and zone, how many windows follow, and each as index, begin and end
-- and after these, to take or debit, who asks, the number that he gives it and up to which number he will not ask any more; to take for how
-- long it is a chunk, which may be spent or given back until then (0: it is spent now), and for how long it is held, so that it may be
-- undone; and to give, the instant at which it was taken, and these two times; and to refund, how long ago it was taken (0: just now), its number if it is to be done once, else "", and for how long that
-- is known; and to book, what is said of a reservation (ask, settle, charge or drop), its number
-- and that of the attempt, in 16 digits, its state (1: held, 2: begun, 3: done with), for how long it is held, for how long it may be settled, whether it was
-- granted elsewhere (1: take it whether it fits or not), and for each limit a digit, 1 to leave what is booked, and the alias of the number, or "".
-- A charge is a settlement that applies its limits, as a check does. A booking without limits uses those that are stored, and changes no costs.
--
-- While a chunk is out a bucket does not fill up the room that it has left: else a full bucket and the chunk could be spent at one moment.
-- What comes back later than that stays away.
-- Returns 1 or 0 (2 more if there is no room for the request ID), the instant, and of each limit its state before the take: how many numbers, and these, followed by the rate of one that still drains; to book also how much each limit was asked for, and of a repeated reservation its booking.Amounts. Nothing was
-- done if it returns -1 and the instant, for a calendar without the window of that, -2 and the instant, of a take whose number was done before, or -3 and the
-- instant, of a reservation that is done with, or -4 and the instant, of one that is known only by its alias.

-- What is used often is looked up once.
local call, ARGV, tonumber, format, match, gmatch, sub = redis.call, ARGV, tonumber, string.format, string.match, string.gmatch, string.sub
local max, min, ceil, floor = math.max, math.min, math.ceil, math.floor

local BIG = 9007199254740992
local KEEP = 2251799813685248 -- 2^51 microseconds are 71 years
local KNOWN = 60000000 -- for how long it is known at the least what was debited
local GONE = 3600000000 -- after which time without a word an asker is forgotten
local SLOT = 62500 -- chunks that end within one count as one
local LOG_DEBT = 4000 -- the most debt of a small sliding window that earlier versions read
local PAST = 600000000 -- for how long after a refund the next is prepared for

-- a * b + c in parts of d: quotient and remainder. b and d are below 2^51, c is below d, and a quotient above 2^53 is returned as that.
local function divide(a, b, c, d)
	local sum = a * b + c
	if sum < BIG then
		local r = sum % d
		return (sum - r) / d, r
	end
	local bit = 1
	while bit * 2 <= a do bit = bit * 2 end
	local q, r = 0, 0
	while bit >= 1 do
		r = r * 2
		if a >= bit then
			a, r = a - bit, r + b
		end
		local rest = r % d
		q, r = q * 2 + (r - rest) / d, rest
		if q >= BIG then return BIG, 0 end
		bit = bit / 2
	end
	r = r + c
	if r >= d then
		q, r = q + 1, r - d
	end
	return q, r
end

-- How long it takes until so many tokens have come, less the parts of one that are there, rounded up.
local function time_for(tokens, parts, count, per)
	local q, r = divide(tokens, per, 0, count)
	if q >= KEEP then return KEEP end
	return q + ceil((r - parts) / count)
end

local now
local chunks = {} -- that may still have been spent since the latest instant: when each ends, and how much it is
local changed = false -- some limit has other numbers than were stored
local at = 4

local function next_arg()
	local v = ARGV[at]
	at = at + 1
	return v
end

local function number() return tonumber(next_arg()) end

local function refill(s, cap, from, to)
	if s.tokens >= cap or s.count == 0 or to <= from then return end
	local arrived, parts = divide(to - from, s.count, s.parts, s.per)
	if arrived >= cap - s.tokens then
		s.tokens, s.parts = cap, 0
	else
		s.tokens, s.parts = s.tokens + arrived, parts
	end
end

-- Fills up to what chunks leave room for, from the end of one to that of the next.
local function refill_around(s, most, from)
	local out = 0
	for i = 1, #chunks do out = out + chunks[i][2] end
	for i = 1, #chunks do
		local c = chunks[i]
		if c[1] >= now then break end
		refill(s, most - out, from, c[1])
		out, from = out - c[2], max(from, c[1])
	end
	refill(s, most - out, from, now)
end

-- Each kind reads its limit, starts a state, writes it as numbers and takes those up again, brings it to the instant, says if a cost fits,
-- takes it, how long it takes to be as new, and what was taken of it. It is made when it is asked for: to make all of them would take as
-- long as everything else.
local makers, kinds = {}, {}

local function kind_of(name)
	if not kinds[name] then kinds[name] = makers[name]() end
	return kinds[name]
end

local function pack_level(s) return {s.tokens, s.parts} end
local function unpack_level(n) return {tokens = n[1], parts = n[2]} end
local function fits(s, _, cost) return cost <= s.tokens end
local function take(s, _, cost) s.tokens = s.tokens - cost end
local function used(s, l) return l.most - s.tokens end
local function bottom(s, l) return s.tokens + l.most end
local function most_of(l) return l.most end

function makers.bucket()
	return {
		flows = true,
		limit = function(l)
			l.raw = ARGV[at] .. " " .. ARGV[at + 1] .. " " .. ARGV[at + 2]
			l.count, l.per, l.most = number(), number(), number()
		end,
		start = function(l) return {tokens = l.most, parts = 0} end,
		pack = pack_level,
		unpack = unpack_level,
		refill = function(s, l, from)
			s.count, s.per = l.count, l.per
			refill_around(s, l.most, from)
		end,
		fits = fits,
		take = take,
		rest = function(s, l)
			if s.tokens >= l.most or l.most == 0 then return 0 end
			if l.count == 0 then return KEEP end
			return time_for(l.most - s.tokens, s.parts, l.count, l.per)
		end,
		used = used,
		bottom = bottom,
		give = function(s, l, cost)
			s.tokens = s.tokens + cost
			if s.tokens >= l.most then
				s.tokens, s.parts = l.most, 0
			end
		end,
		brim = function(l, out) return l.most - out end,
		capacity = most_of,
	}
end

function makers.pacer()
	return {
		flows = true,
		limit = function(l)
			l.raw = ARGV[at] .. " " .. ARGV[at + 1] .. " " .. ARGV[at + 2]
			l.count, l.per, l.most, l.more = number(), number(), number(), number()
		end,
		start = function() return {tokens = 0, parts = 0} end,
		pack = pack_level,
		unpack = unpack_level,
		refill = function(s, l, from)
			s.count, s.per = l.count, l.per
			refill_around(s, 0, from)
		end,
		fits = function(s, l, _)
			local spare = s.tokens + l.most
			return l.count > 0 and (spare >= 0 or spare == -1 and s.parts + l.more >= l.per)
		end,
		take = take,
		rest = function(s, l)
			if s.tokens >= 0 then return 0 end
			return time_for(-s.tokens, s.parts, l.count, l.per)
		end,
		used = function(s) return -s.tokens end,
		bottom = function(s, l) return s.tokens + 2 * (l.most + 1) end,
		give = function(s, _, cost)
			s.tokens = s.tokens + cost
			if s.tokens >= 0 then
				s.tokens, s.parts = 0, 0
			end
		end,
		brim = function(_, out) return -out end,
		capacity = function(l) return l.most + 1 end,
	}
end

local function window(l)
	l.raw = "0 " .. ARGV[at] .. " " .. ARGV[at + 1]
	l.per, l.most, l.span = number(), number(), 0
end

function makers.log()
	return {
		limit = window,
		start = function() return {sum = 0} end,
		pack = function(s) return s end,
		unpack = function(n)
			n.sum = 0
			for i = 2, #n, 2 do n.sum = n.sum + n[i] end
			return n
		end,
		refill = function(s, l)
			local gone = 0
			while s[gone + 1] and now - s[gone + 1] >= l.per do
				s.sum = s.sum - s[gone + 2]
				gone = gone + 2
			end
			if gone > 0 then
				local n = #s
				for i = 1, n do s[i] = s[i + gone] end
			end
		end,
		fits = function(s, l, cost) return cost <= l.most - s.sum end,
		take = function(s, l, cost)
			s.sum = s.sum + cost
			local n = #s
			if n > 0 and s[n - 1] >= now then
				s[n] = s[n] + cost
			else
				s[n + 1], s[n + 2] = now + l.span, cost
			end
		end,
		rest = function(s, l)
			if #s == 0 then return 0 end
			return l.per - (now - s[#s - 1])
		end,
		used = function(s) return s.sum end,
		bottom = function(s, l) return 2 * l.most - s.sum end,
		give = function(s, l, cost, taken)
			local i = 1
			while s[i] and s[i] < taken do i = i + 2 end
			if not s[i] or s[i] > taken + l.span then return end
			local back = min(cost, s[i + 1])
			s.sum, s[i + 1] = s.sum - back, s[i + 1] - back
			if s[i + 1] == 0 then
				table.remove(s, i)
				table.remove(s, i)
			end
		end,
		-- It comes off the oldest entries since it was taken, and then off the newest before.
		refund = function(s, l, cost, taken)
			if now - taken >= l.per then return end
			cost = min(cost, s.sum)
			local keep = 0
			for i = 1, #s, 2 do
				if s[i] < taken then keep = keep + s[i + 1] end
			end
			keep = min(keep, s.sum - cost)
			s.sum = s.sum - cost
			local i = 1
			while cost > 0 do
				local kept = min(keep, s[i + 1])
				local back = min(cost, s[i + 1] - kept)
				keep, cost, s[i + 1] = keep - kept, cost - back, s[i + 1] - back
				if s[i + 1] == 0 then
					table.remove(s, i)
					table.remove(s, i)
				else
					i = i + 2
				end
			end
		end,
		-- Of the entries it is enough to know which makes room for the cost, and the newest.
		told = function(s, l, cost)
			local n = #s
			if n == 0 then return {} end
			local freed, i = l.most - s.sum, 1
			if cost <= freed or cost > l.most then
				return {s[n - 1], s.sum}
			end
			local sum = 0
			while freed < cost do
				freed, sum = freed + s[i + 1], sum + s[i + 1]
				i = i + 2
			end
			if i > n then return {s[n - 1], sum} end
			return {s[i - 2], sum, s[n - 1], s.sum - sum}
		end,
		capacity = most_of,
	}
end

-- A large window is a log whose entries each take in what comes within a sixteenth of it. Before them stand two counters, of this window and of the
-- one before, and a 1: earlier versions of this script know only the counters, and leave nothing else when they take.
function makers.counters()
	local log, large = kind_of("log"), {}
	for name, f in pairs(log) do large[name] = f end

	-- What the counters make of an instant.
	local function counted(s, l, at)
		local gone, q, r = max(0, at - s.begun), 0, 0
		if gone < l.per then
			q, r = divide(s.before, l.per - gone, 0, l.per)
			q = q + s.count
		elseif gone - l.per < l.per then
			q, r = divide(s.count, l.per - (gone - l.per), 0, l.per)
		end
		return r > 0 and q + 1 or q
	end

	-- Makes entries that count as much as the counters, or more, for a window from now.
	local function fill(s, l)
		local n = counted(s, l, now)
		s.sum, s.bare = n, nil
		for i = 15, 0, -1 do
			local ends = l.per - i * l.span
			local left = i > 0 and counted(s, l, now + ends) or 0
			if n > left then s[#s + 1], s[#s + 2] = now + ends - l.per, n - left end
			n = left
		end
	end

	large.limit = function(l)
		window(l)
		l.span = floor(l.per / 16)
	end
	large.start = function() return {sum = 0, count = 0, before = 0, begun = now} end
	large.pack = function(s)
		local n = {s.count, s.before, s.begun, 1}
		for i = 1, #s do n[i + 4] = s[i] end
		return n
	end
	large.unpack = function(n)
		local s = {sum = 0, count = n[1], before = n[2], begun = n[3], bare = #n == 3}
		for i = 5, #n, 2 do s[i - 4], s[i - 3], s.sum = n[i], n[i + 1], s.sum + n[i + 1] end
		return s
	end
	large.refill = function(s, l)
		if s.bare then fill(s, l) else log.refill(s, l) end
		local gone = now - s.begun
		if s.count == 0 and s.before == 0 or gone >= 2 * l.per then
			s.count, s.before, s.begun = 0, 0, now
		elseif gone >= l.per then
			s.before, s.count, s.begun = s.count, 0, s.begun + l.per
		end
	end
	large.take = function(s, l, cost)
		s.count = s.count + cost
		log.take(s, l, cost)
	end
	-- What goes off the entries goes off the counters.
	local function less(of)
		return function(s, l, cost, taken)
			local back = s.sum
			of(s, l, cost, taken)
			back = back - s.sum
			if taken < s.begun then
				local before = min(back, s.before)
				s.before, back = s.before - before, back - before
			end
			s.count = max(0, s.count - back)
		end
	end
	large.give, large.refund = less(log.give), less(log.refund)
	return large
end

-- Windows that count anew at an edge.
local function edged(of)
	of.pack = function(s) return {s.tokens, s.index} end
	of.unpack = function(n) return {tokens = n[1], index = n[2]} end
	of.fits = fits
	of.take = take
	of.used = used
	of.bottom = bottom
	of.capacity = most_of
	of.give = function(s, l, cost, taken)
		if of.begins(s, l, taken) then s.tokens = min(l.most, s.tokens + cost) end
	end
	of.refund = function(s, l, cost, taken)
		if s.tokens < l.most and (taken == BIG or of.began(s, l, taken)) then s.tokens = min(l.most, s.tokens + cost) end
	end
	of.began = of.begins
	of.rest = function(s, l)
		if s.tokens >= l.most then return 0 end
		return s.left
	end
	return of
end

-- A state in the window after the one that is now stays there: the clock was set back.
local function roll(s, l, index, left, next_index, next_left)
	if s.index > index and s.index == next_index then
		s.left = next_left
		return
	end
	if s.index < index then s.tokens = l.most end
	s.index, s.left = index, left
end

function makers.fixed()
	return edged({
		limit = window,
		start = function(l) return {tokens = l.most, index = floor(now / l.per), left = l.per - now % l.per} end,
		refill = function(s, l)
			local index, left = floor(now / l.per), l.per - now % l.per
			roll(s, l, index, left, index + 1, left + l.per)
		end,
		begins = function(s, l, taken) return floor(taken / l.per) == s.index end,
	})
end

function makers.first()
	local first = edged({
		limit = window,
		start = function(l) return {tokens = l.most, index = now, left = l.per} end,
		refill = function(s, l)
			s.left = l.per
			if s.tokens >= l.most then return end
			if now - s.index >= l.per then
				s.tokens = l.most
			else
				s.left = l.per - max(0, now - s.index)
			end
		end,
		begins = function(s, _, taken) return s.index <= taken end,
	})
	first.began = function(s, l, taken) return s.index - taken <= min(floor(l.per / 64), 1000000) end -- it may have been the first
	first.take = function(s, l, cost)
		if cost > 0 and s.tokens >= l.most then s.index = now end
		s.tokens = s.tokens - cost
	end
	return first
end

-- When a chunk ends, in slots, so that there are few.
local function end_of(taken, life) return ceil((taken + life) / SLOT) * SLOT end

local function find(l, instant)
	for i, w in ipairs(l.windows) do
		if w.begin <= instant and instant < w.ends then return w, l.windows[i + 1] end
	end
end

function makers.calendar()
	return edged({
		limit = function(l)
			l.raw = "0 " .. ARGV[at + 1] .. " " .. ARGV[at]
			l.most, l.per, l.windows = number(), number(), {}
			for i = 1, number() do l.windows[i] = {index = number(), begin = number(), ends = number()} end
		end,
		start = function(l)
			local w = find(l, now)
			return {tokens = l.most, index = w.index, left = w.ends - now}
		end,
		refill = function(s, l)
			local w, after = find(l, now)
			if after then
				roll(s, l, w.index, w.ends - now, after.index, after.ends - now)
			else
				roll(s, l, w.index, w.ends - now, nil, nil)
			end
		end,
		begins = function(s, l, taken)
			local w = find(l, taken)
			return w and w.index == s.index
		end,
	})
end

local function text(numbers)
	local all = {}
	for i = 1, #numbers do all[i] = format("%.0f", numbers[i]) end
	return table.concat(all, " ")
end

local function numbers(of)
	local all = {}
	for v in gmatch(of, "%S+") do all[#all + 1] = tonumber(v) end
	return all
end

-- What is stored of a limit: kind, count, per, most, and then the state.
local function store(l, s)
	if l.name == "log" and s.sum > l.most + LOG_DEBT then -- earlier versions read so much only of a large window
		return format("counters 0 %.0f %.0f %.0f 0 %.0f 1 ", l.per, l.most, s.sum, now) .. text(s)
	end
	local n = l.kind.pack(s)
	if #n == 2 then return format("%s %.0f %.0f", l.raw, n[1], n[2]) end
	return l.raw .. " " .. text(n)
end

local function is_log(name) return name == "log" or name == "counters" end

-- A new state of which so much was used.
local function used_anew(l, used)
	local s = l.kind.start(l)
	used = min(used, l.kind.capacity(l))
	if used > 0 then l.kind.take(s, l, used) end
	return s
end

local limits = {}

-- The calendar, for a stored limit whose windows the caller has not sent. It is made when it is asked for.
local function calendar()
	local DAY, MICRO, WESTMOST = 86400, 1000000, -12 * 3600
	-- The day on which a month begins. Months count from the year 0, and days from 1970.
	local function first_day(month)
		local y, m = floor((month - 2) / 12), (month - 2) % 12
		return y * 365 + floor(y / 4) - floor(y / 100) + floor(y / 400) + floor((153 * m + 2) / 5) - 719468
	end
	-- The second at which a window of a day or longer begins in UTC.
	local function begins(per, index)
		local period, starts = floor(per / 2 ^ 32) % 8, max(floor(per / 2 ^ 35), 1)
		if period == 3 then return index * DAY end
		if period == 4 then return (index * 7 - 3) * DAY end
		if period == 6 then return first_day(index * 12) * DAY end
		return min(first_day(index) + starts, first_day(index + 1)) * DAY - DAY
	end
	-- How far a zone is ahead of UTC. If no limit that is asked for tells, its windows end as late as they can.
	local function ahead(per)
		if per % 2 ^ 32 == 0 then return 0 end
		for _, l in ipairs(limits) do
			if l.name == "calendar" and l.per % 2 ^ 32 == per % 2 ^ 32 and floor(l.per / 2 ^ 32) % 8 > 2 then
				return begins(l.per, l.windows[1].index) - l.windows[1].begin / MICRO
			end
		end
		return WESTMOST
	end
	-- Returns the window of now and the next, given the index of any window.
	return function(per, index)
		local period, second = floor(per / 2 ^ 32) % 8, floor(now / MICRO)
		local step, at
		if period <= 2 then -- the index is the first second
			step, at = period == 1 and 60 or 3600, function(i) return i end
			index = second - (second - index) % step
		else
			local offset = ahead(per)
			step, at = 1, function(i) return begins(per, i) - offset end
			index = index + floor((second - at(index)) / (({1, 7, 31, 366})[period - 2] * DAY))
			while at(index) > second do index = index - 1 end
			while at(index + 1) <= second do index = index + 1 end
		end
		local function window_of(i) return {index = i, begin = at(i) * MICRO, ends = at(i + step) * MICRO} end
		return {window_of(index), window_of(index + step)}
	end
end

-- Reads a stored limit and its state, and brings that to the instant.
local function load_stored(stored, from)
	local name, rest = match(stored, "^(%S+) (.*)$")
	local n = numbers(rest)
	local l = {name = name, kind = kind_of(name), count = n[1], per = n[2], most = n[3], span = name == "counters" and floor(n[2] / 16) or 0}
	l.raw = match(stored, "^%S+ %S+ %S+ %S+")
	local state = {}
	for i = 4, #n do state[i - 3] = n[i] end
	local s = l.kind.unpack(state)
	if name == "calendar" then
		for _, asked in ipairs(limits) do
			if asked.name == name and asked.per == l.per then l.windows = asked.windows end
		end
		l.windows = l.windows or calendar()(l.per, s.index)
	end
	l.kind.refill(s, l, from)
	return l, s
end

-- Whether two limits have the same algorithm and windows.
local function same_kind(a, b)
	if is_log(a.name) then return is_log(b.name) and a.per == b.per end
	return a.name == b.name and (a.kind.flows or a.per == b.per)
end

-- A lowered bucket or pacer drains at its earlier rate, as in bucket.Limit.Draining. The rate that was asked for waits in l.lowered.
local function drain_at(l, count, per)
	if count / per <= l.count / l.per or l.name == "pacer" and l.count == 0 then return end
	l.lowered = {count = l.count, per = l.per, more = l.more, raw = l.raw}
	l.count, l.per, l.more = count, per, 0
	l.raw = format("%s %.0f %.0f %.0f", l.name, count, per, l.most)
end

-- Applies the lowered rate to a limit that is about to be charged, if its usage is below its burst.
local function end_draining(s, l)
	local room = l.kind.capacity(l) - l.kind.used(s, l)
	if room < 0 or room == 0 and s.parts == 0 then return false end
	local to = l.lowered
	s.parts = (divide(s.parts, to.per, 0, l.per))
	l.count, l.per, l.more, l.raw, l.lowered = to.count, to.per, to.more, to.raw, nil
	return true
end

-- The state of a limit as it was stored, which may have been under other numbers, or for another algorithm.
local function restore(l, stored, from)
	if not stored then return l.kind.start(l) end
	if sub(stored, 1, #l.raw + 1) == l.raw .. " " then
		local a, b = match(stored, "^(%S+) (%S+)$", #l.raw + 2)
		local s = l.kind.unpack(a and {tonumber(a), tonumber(b)} or numbers(sub(stored, #l.raw + 2)))
		l.kind.refill(s, l, from)
		return s
	end
	local old, s = load_stored(stored, from)
	local name = old.name
	if name == l.name and l.kind.flows then drain_at(l, old.count, old.per) end
	changed = changed or sub(stored, 1, #l.raw + 1) ~= l.raw .. " "
	if name == l.name and l.kind.flows then
		if name == "bucket" then s.tokens = l.most - max(old.most - s.tokens, 0) end
		if old.per ~= l.per then s.parts = (divide(s.parts, l.per, 0, old.per)) end
		return s
	elseif is_log(name) and is_log(l.name) and old.per == l.per then
		if name == "log" then s.count, s.before, s.begun = s.sum, 0, now end
		l.kind.refill(s, l, from)
		return s
	elseif name == l.name and old.per == l.per then
		if s.tokens then s.tokens = s.tokens + l.most - old.most end
		l.kind.refill(s, l, from)
		return s
	end
	return used_anew(l, old.kind.used(s, old))
end

-- What refunds of limits that flow have to know, as bucket.Past has it: of each, by its tag, the instants at which something was taken, and what was
-- free at the least since then, as the level of a bucket that is full at 0. It is made when it is asked for.
local function refunds()
	local UNKNOWN, MOST = -BIG, 32
	local all = {}
	local function below(a, b) return a.tokens < b.tokens or a.tokens == b.tokens and a.parts < b.parts end
	local function lower(a, b) if below(b, a) then return b end return a end
	local function higher(a, b) if below(a, b) then return b end return a end
	local function subtract(s, of, l)
		s.tokens, s.parts = s.tokens - of.tokens, s.parts - of.parts
		if s.parts < 0 then s.tokens, s.parts = s.tokens - 1, s.parts + l.per end
	end
	local function lacks(s, most)
		if s.tokens >= most then return {tokens = 0, parts = 0} end
		return {tokens = s.tokens - most, parts = s.parts}
	end
	local function still_lacks(l, cost, taken, at)
		local s = {tokens = -cost, parts = 0, count = l.count, per = l.per}
		refill(s, 0, taken, at)
		return s
	end

	-- Reads what was stored after the latest instant and after the last refund.
	function all.read(of)
		local past = {}
		for tag, list in gmatch(of, "(%w+)=([^;]*);") do
			local steps = {}
			for was, at, tokens, parts in gmatch(list, "((%S+) (%S+) (%S+))") do
				steps[#steps + 1] = {at = tonumber(at), tokens = tonumber(tokens), parts = tonumber(parts), text = was}
			end
			past[tag] = steps
		end
		return past
	end

	function all.text(past, limits)
		local of = {}
		for _, l in ipairs(limits) do
			if past[l.tag] then
				local steps = {}
				for i, s in ipairs(past[l.tag]) do steps[i] = s.text or format("%.0f %.0f %.0f", s.at, s.tokens, s.parts) end
				of[#of + 1] = l.tag .. "=" .. table.concat(steps, " ") .. ";"
			end
		end
		return table.concat(of)
	end

	-- Notes what is free before something changes; false if nothing is missing anywhere, and so nothing has to be known.
	function all.note(past, limits, states, out)
		local missing = false
		for i, l in ipairs(limits) do
			if l.kind.flows then
				local steps = past[l.tag] or {}
				past[l.tag] = steps
				local free = lacks(states[i], l.kind.brim(l, out))
				missing = missing or free.tokens < 0
				if #steps == 0 or steps[#steps].at < now then
					for j = 1, #steps do
						if not below(free, steps[j]) then
							free.at = steps[j].at
							steps[j] = free
							for k = #steps, j + 1, -1 do steps[k] = nil end
							break
						end
					end
					if #steps == MOST then
						local least = 2
						for j = 3, MOST do
							if steps[j - 1].tokens - steps[j].tokens < steps[least - 1].tokens - steps[least].tokens then least = j end
						end
						table.remove(steps, least)
					end
					steps[#steps + 1] = {at = now, tokens = UNKNOWN, parts = 0}
				end
			end
		end
		return missing
	end

	function all.refund(s, l, cost, out, taken, seen, steps)
		local free = lacks(s, l.kind.brim(l, out))
		local back = higher(free, still_lacks(l, cost, taken, seen))
		if steps then
			local known = {tokens = 0, parts = 0}
			for _, step in ipairs(steps) do
				local still = still_lacks(l, cost, taken, step.at)
				known = lower(known, higher(step, still))
				if not below(still, step) then break end -- later there was more room, and less is lacking
			end
			back = lower(back, higher(free, known))
			back = {tokens = back.tokens, parts = back.parts} -- it may be one of the steps
			local first = 1
			while taken < BIG and first < #steps and steps[first + 1].at <= taken do first = first + 1 end
			for i = first, #steps do
				local step = steps[i]
				if step.tokens > UNKNOWN and (back.tokens ~= 0 or back.parts ~= 0) then
					subtract(step, back, l)
					step.text = nil
					if step.tokens >= 0 then step.tokens, step.parts = 0, 0 end
				end
			end
			for i = 1, first - 1 do
				if below(steps[i], steps[first]) then steps[i] = {at = steps[i].at, tokens = steps[first].tokens, parts = steps[first].parts} end
			end
		end
		subtract(s, back, l)
	end
	return all
end

local what, n = ARGV[1], tonumber(ARGV[3])
now = tonumber(ARGV[2])
local own = now == 0
if own then
	local t = call("TIME")
	now = t[1] * 1000000 + t[2]
end

local fields = {"t@", "u@", "o@", "r@", "b@"}
for i = 1, n do
	local tag, name, cost = next_arg(), next_arg(), number()
	local l = {tag = tag, name = name, cost = max(cost, 0), skipped = cost < 0, kind = kind_of(name), raw = "", count = 0, per = 0, most = 0} -- as large as it will be
	l.kind.limit(l)
	l.raw = name .. " " .. l.raw
	limits[i], fields[i + 5] = l, tag
end
local texts -- the tag and the text of all stored limits. They are read when they are asked for.
local function stored_limits()
	if not texts then
		texts = {}
		local hash = call("HGETALL", KEYS[1])
		for i = 1, #hash, 2 do
			if match(hash[i], "^%w+$") then texts[#texts + 1] = {tag = hash[i], text = hash[i + 1]} end
		end
	end
	return texts
end
if n == 0 then
	for i, e in ipairs(stored_limits()) do
		limits[i], fields[i + 5], n = {tag = e.tag, cost = 0, keeps = true}, e.tag, i
	end
	if n == 0 then return {1, now} end
end
local chunk, hold = 0, 0
local asker, op, below, taken_at -- op is a text
local said -- of a reservation
local once -- the number of a refund that is done once, and for how long it is known
if what == "take" or what == "debit" then
	asker, op, below = "@" .. next_arg(), next_arg(), number()
	if what == "take" then chunk, hold = number(), number() end
	if asker == "@" then asker = nil else fields[n + 6] = asker end
elseif what == "give" then
	taken_at, chunk, hold = number(), number(), number()
elseif what == "refund" then
	taken_at, once = number(), {number = next_arg(), valid = number()}
	if once.number == "" then once = nil end
elseif what == "book" then
	said = {verb = next_arg(), number = next_arg(), try = next_arg(), state = number(), life = number(), valid = number(), granted = next_arg() == "1", keep = next_arg()}
	if said.verb == "charge" then said.verb, said.charge = "settle", true end
	said.asks = said.verb == "ask" and not said.granted
	fields[n + 6], fields[n + 7] = "b@" .. said.number, "b@" .. said.try
	said.alias = next_arg()
	if said.alias == "" then said.alias = nil else fields[n + 8] = "b@" .. said.alias end
	said.is_check = said.alias and said.life == 0
end
local COUNT, INACTIVE, UNDO, IDS = #fields + 1, #fields + 2, #fields + 3, #fields + 4
fields[COUNT], fields[INACTIVE], fields[UNDO], fields[IDS] = "n@", "p@", "d@", "i@"
local stored = redis.pcall("HMGET", KEYS[1], unpack(fields))
if stored.err then -- something else has the name, and would be there for ever
	call("DEL", KEYS[1])
	stored = {}
end
local from = tonumber(stored[1] or "0")
now = max(now, from)
local seen = from -- since when nothing was taken or has ended
if stored[3] then
	local known = numbers(stored[3])
	for i = 1, #known, 2 do
		if known[i] > from then
			chunks[#chunks + 1] = {known[i], known[i + 1]}
			if known[i] <= now then seen = now end
		end
	end
	table.sort(chunks, function(a, b) return a[1] < b[1] end)
end
for i = 1, n do
	local l = limits[i]
	if l.windows and not find(l, now) then return {-1, now} end
end

-- What was done for the asker, as text: when last, up to which number everything, and which numbers above that, each between spaces.
local done, list = 0, " "
if asker and stored[n + 6] then
	local up_to, rest = match(stored[n + 6], "^%S+ (%S+)( .*)$")
	done, list = tonumber(up_to), rest
end
local again = asker and (tonumber(op) <= done or string.find(list, " " .. op .. " ", 1, true))
if again and what == "take" then return {-2, now} end
-- What comes back, or is owed, may be by limits that are no more: it goes by those that are.
-- A settlement without a reservation is a charge, unless it has no limits.
local checks = not (what == "debit" or what == "give" or said and not said.asks and not said.charge and
	(said.verb ~= "settle" or stored[n + 6] or limits[1].keeps))
-- Replaces a limit that is asked for by the one that is stored.
local function keep_stored(l, of)
	local name, count, per, most = match(of, "^(%S+) (%S+) (%S+) (%S+) ")
	if not name then return end
	if name == l.name and l.kind.flows and tonumber(most) == l.most and not l.skipped then drain_at(l, tonumber(count), tonumber(per)) end
	if name == "calendar" then l.windows = load_stored(of, from).windows end
	l.span = name == "counters" and floor(per / 16) or 0
	l.name, l.kind, l.raw = name, kind_of(name), name .. " " .. count .. " " .. per .. " " .. most
	l.count, l.per, l.most, l.more = tonumber(count), tonumber(per), tonumber(most), l.more or 0
end
for i = 1, n do
	if stored[i + 5] and (not checks or limits[i].skipped) then keep_stored(limits[i], stored[i + 5]) end
end
local states, admits, spends, out = {}, 1, false, 0
for i = 1, #chunks do
	if chunks[i][1] > now then out = out + chunks[i][2] end
end

-- The usage of limits that the key is not checked against at present, as in bucket.Inactive. p@ has the instant, and then the tag and the
-- stored text of each. It is made when it is asked for.
local function inactives()
	local MOST = 16
	local all, list, removed = {}, {}, {}
	local function usage(e) return e.l.kind.used(e.s, e.l) end
	local function index_of(tag, l)
		for i, e in ipairs(list) do
			if e.tag == tag and same_kind(e.l, l) then return i end
		end
	end
	-- Of two states of one limit, which scripts of earlier versions can leave, the one with more usage counts.
	local function add(tag, l, s)
		local e, twin = {tag = tag, l = l, s = s}, index_of(tag, l)
		twin = twin and table.remove(list, twin)
		list[#list + 1] = twin and usage(twin) > usage(e) and twin or e
	end
	local since, rest = match(stored[INACTIVE] or "", "^(%S+) (.*)$")
	for tag, of in gmatch(rest or "", "(%w+)=([^;]*);") do add(tag, load_stored(of, tonumber(since))) end

	-- Keeps the limits that are stored, and are not asked for.
	function all.keep_removed()
		local asked = {}
		for i = 1, n do asked[limits[i].tag] = true end
		for _, e in ipairs(stored_limits()) do
			if not asked[e.tag] then
				add(e.tag, load_stored(e.text, from))
				removed[#removed + 1], changed = e.tag, true
			end
		end
	end

	-- Returns the state of a limit that is checked against, and keeps the one that it replaces.
	function all.resume(l, of)
		if of then
			local old, s = load_stored(of, from)
			if same_kind(old, l) and not index_of(l.tag, l) then return restore(l, of, from) end
			add(l.tag, old, s)
		end
		local same, e = index_of(l.tag, l), nil
		for _, other in ipairs(list) do
			if other.tag == l.tag then e = other end
		end
		if e and l.skipped and not of then
			keep_stored(l, store(e.l, e.s))
			same = index_of(l.tag, l)
		end
		if same then e = table.remove(list, same) end
		changed = changed or e ~= nil
		return restore(l, e and store(e.l, e.s), now)
	end

	-- Forgets the limits of tags that have no usage anywhere.
	function all.tidy()
		local in_use = {}
		for i, l in ipairs(limits) do in_use[l.tag] = l.kind.used(states[i], l) > 0 end
		for _, e in ipairs(list) do in_use[e.tag] = in_use[e.tag] or usage(e) > 0 end
		for i = #list, 1, -1 do
			if not in_use[list[i].tag] then table.remove(list, i) end
		end
		while #list > MOST do table.remove(list, 1) end
	end

	function all.charge(tag, cost, capped)
		for _, e in ipairs(list) do
			local taken = min(cost, capped and e.l.kind.bottom(e.s, e.l) or BIG - usage(e))
			if e.tag == tag and taken > 0 then e.l.kind.take(e.s, e.l, taken) end
		end
	end

	function all.refund(tag, cost, taken)
		for _, e in ipairs(list) do
			if e.tag == tag and e.l.kind.flows then
				refunds().refund(e.s, e.l, cost, 0, taken, tonumber(since) or now)
			elseif e.tag == tag then
				e.l.kind.refund(e.s, e.l, cost, taken)
			end
		end
	end

	-- How long it takes until all are as new.
	function all.rest()
		local longest = 0
		for _, e in ipairs(list) do longest = max(longest, e.l.kind.rest(e.s, e.l)) end
		return longest
	end

	-- Appends p@, and deletes the fields that it replaces.
	function all.write(fresh)
		local of = {format("%.0f ", now)}
		for _, e in ipairs(list) do of[#of + 1] = e.tag .. "=" .. store(e.l, e.s) .. ";" end
		if #list > 0 then
			fresh[#fresh + 1], fresh[#fresh + 2] = "p@", table.concat(of)
		elseif stored[INACTIVE] then
			removed[#removed + 1] = "p@"
		end
		if #removed > 0 then call("HDEL", KEYS[1], unpack(removed)) end
	end
	return all
end

local whole, missing, other = true, false, false -- all limits were there before, as they are; some were not; some differ
for i = 1, n do
	local of, raw = stored[i + 5], limits[i].raw
	missing, other = missing or not of, other or of and sub(of, 1, #raw + 1) ~= raw .. " "
end
local count = tonumber(stored[COUNT] or "1")
local inactive
if stored[INACTIVE] or checks and stored[1] and (missing or other or count ~= n) then inactive = inactives() end

-- What is known for refunds counts if it was noted at the latest instant, or else somebody has taken something who knows nothing of it.
local past, refunded, of_refunds
if stored[4] and stored[4] ~= "" then
	of_refunds = refunds()
	local at, last, rest = match(stored[4], "^(%S+) (%S+) (.*)$")
	if at and tonumber(at) == from and (seen == from or from == now) and now - tonumber(last) < PAST then
		past, refunded = of_refunds.read(rest), tonumber(last)
	end
end

-- Gives back what was taken at an instant, or just now: of each limit as much as costs say. With only_active, its other windows keep that.
local function refund(taken, costs, only_active)
	if taken >= now then taken = BIG end
	of_refunds = of_refunds or refunds()
	if past or taken < BIG then
		past, refunded = past or {}, now
		if not of_refunds.note(past, limits, states, out) then past = nil end
	end
	for i = 1, n do
		local l, s = limits[i], states[i]
		if l.kind.flows then
			of_refunds.refund(s, l, costs[i], out, taken, seen, past and past[l.tag])
		else
			l.kind.refund(s, l, costs[i], taken)
		end
		if inactive and not only_active then inactive.refund(l.tag, costs[i], taken) end
	end
	seen = now
end

-- Reservations, as package table has them. b@N is what is known of the number N of one, or of an attempt: whether it is held (1), has begun (2) or is done with (3),
-- up to which second that is known, and in whose list it is. Of what is held or has begun follow the second in which it comes back if it is still held, when it was
-- taken, by which attempts, and how much of each limit, by its tag. e@S lists the numbers to look at in second S. b@ has the first and the last such second, and
-- how many numbers are done with. Those of request IDs end in "id", and i@ counts them.
local HELD, DONE = 1, 3
local SECOND = 1000000
local SLACK = 60 -- for how many seconds longer than it is valid a number is known, because clocks differ
local DROPPED = 60000000 -- for how long it is known that an attempt was dropped
local MOST_DONE = 65536 -- other numbers that are done with are known at a time: above that the first go early
local MOST_IDS = 65536 -- request IDs are known at a time. They never go early, so further ones are not remembered.
local MOST_TRIES = 30 -- are told apart: with more a reservation is not undone
local MOST_RAISES = 8 -- later charges of a reservation are refunded as of their own time: the oldest are forgotten
local MOST_OTHERS = 16 -- limits of a repeated reservation are reported beside those that are asked for
local AT_ONCE = 1000 -- numbers are looked at in one call, so that Redis has time for others
local first, final, finished = BIG, 0, 0
if stored[5] then
	first, final, finished = match(stored[5], "^(%d+) (%d+) (%d+)$")
	first, final, finished = tonumber(first), tonumber(final), tonumber(finished)
end
local ids = min(tonumber(stored[IDS] or "0"), finished) -- earlier scripts forget IDs without counting that
local gone, booked, came_back, forgotten = false, false, false, false

local function reservations()
	local all = {}
	local lists = {} -- numbers that are new in them, by second
	local over = {} -- what was held until now
	local changed = false
	local this, asked -- the reservation, and how much it is to have of each limit

	local known = {} -- numbers that were read, or false
	local written = {} -- those of them that are to be written

	local function parse(number, text)
		if not text then return false end
		local w = {}
		for v in gmatch(text, "%S+") do w[#w + 1] = v end
		local b = {number = number, state = tonumber(w[1]), till = tonumber(w[2]), at = tonumber(w[3]), tries = w[6], costs = {}, raises = {}}
		if b.state < DONE then b.ends, b.taken = tonumber(w[4]), tonumber(w[5]) end
		b.id = w[4] == "id"
		local raised = {}
		for i = 7, #w, 2 do
			local name, at, tag = match(w[i], "^<(.+)"), match(w[i], "^>(%d+):(.+)")
			if name then
				b.before = b.before or {}
				b.before[name] = tonumber(w[i + 1])
			elseif at then
				if not raised[at] then
					raised[at] = {at = tonumber(at), before = {}}
					b.raises[#b.raises + 1] = raised[at]
				end
				raised[at].before[tag] = tonumber(w[i + 1])
			else
				b.costs[w[i]] = tonumber(w[i + 1])
			end
		end
		if #b.raises > 1 then table.sort(b.raises, function(r, s) return r.at < s.at end) end
		return b
	end

	if said then
		known[said.number], known[said.try] = parse(said.number, stored[n + 6]), parse(said.try, stored[n + 7])
		if said.alias then known[said.alias] = parse(said.alias, stored[n + 8]) end
	end

	local function read(number)
		if known[number] == nil then known[number] = parse(number, call("HMGET", KEYS[1], "b@" .. number)[1]) end
		return known[number]
	end

	local function write(b)
		known[b.number], written[b.number] = b, b
		final, changed = max(final, b.till), true
	end

	local function text_of(b)
		local w = {format("%d %.0f %.0f", b.state, b.till, b.at), b.id and "id" or nil}
		if b.state < DONE then
			w[2] = format("%.0f %.0f %s", b.ends, b.taken, b.tries)
			for tag, cost in pairs(b.costs) do w[#w + 1] = format("%s %.0f", tag, cost) end
			-- The reservation before its last attempt, and its costs before each raise. Older scripts keep these pairs as costs of unknown limits.
			for name, n in pairs(b.before or {}) do w[#w + 1] = format("<%s %.0f", name, n) end
			for _, r in ipairs(b.raises) do
				for tag, cost in pairs(r.before) do w[#w + 1] = format(">%.0f:%s %.0f", r.at, tag, cost) end
			end
		end
		return table.concat(w, " ")
	end

	-- Has a number looked at in a second.
	local function list(b, at)
		b.at = at
		lists[at] = (lists[at] or "") .. b.number .. " "
		first, final = min(first, at), max(final, at)
	end

	local function forget(b)
		call("HDEL", KEYS[1], "b@" .. b.number)
		known[b.number], written[b.number], changed = false, nil, true
		if b.state == DONE then finished = finished - 1 end
		if b.id then ids = max(ids - 1, 0) end
	end

	local function finish(b, number, life, is_id)
		local till = ceil((now + life) / SECOND) + SLACK
		if is_id and ids >= MOST_IDS then
			forgotten, is_id = true, false
			if not b and (once or said.asks) then return end -- what is delivered until it is answered must be recognized
		end
		b = b or {number = number, till = till}
		if is_id then b.id, ids = true, ids + 1 end
		if not b.at then list(b, till) end
		if b.state ~= DONE then finished = finished + 1 end
		b.state, b.till = DONE, max(b.till, till)
		write(b)
	end

	-- Forgets a number if it is time, or early if it is done with.
	local function is_over(b, early)
		if b.state == HELD and b.ends * SECOND <= now then
			over[#over + 1] = b
		elseif b.till * SECOND > now and not (early and b.state == DONE and not b.id) then
			return false
		end
		forget(b)
		return true
	end

	-- Refunds what a reservation has above some costs by tag, the latest tokens first. That includes limits that are inactive.
	local function lower(b, to)
		for r = #b.raises, 0, -1 do
			local raise, back, costs, some = b.raises[r] or {at = b.taken, before = {}}, {}, {}, false
			for tag, cost in pairs(b.costs) do
				b.costs[tag] = min(cost, max(to[tag] or 0, raise.before[tag] or 0))
				back[tag] = cost - b.costs[tag]
			end
			for i, l in ipairs(limits) do
				costs[i], back[l.tag] = back[l.tag] or 0, nil
				some = some or costs[i] > 0
			end
			for tag, cost in pairs(back) do
				if inactive and cost > 0 then inactive.refund(tag, cost, raise.at < now and raise.at or BIG) end
			end
			if some then refund(raise.at, costs) end
		end
	end

	-- Gives back all that was held until now.
	local function give_back()
		table.sort(over, function(a, b) return a.taken < b.taken or a.taken == b.taken and a.number < b.number end)
		for _, b in ipairs(over) do
			lower(b, {})
			came_back = true
		end
		over = {}
	end

	-- Looks at the numbers whose time has come, and at more if too many are done with.
	function all.look()
		local looked = 0
		while first <= final and looked < AT_ONCE and (first * SECOND <= now or finished - ids > MOST_DONE) do
			local early, field = first * SECOND > now, "e@" .. first
			local listed = call("HMGET", KEYS[1], field)[1]
			if listed then
				if type(redis.pcall("HDEL", KEYS[1], field)) == "table" then break end -- a server that refuses to write can still deny
				changed = true
				local later = sub(listed, AT_ONCE * 17 + 1)
				for number in gmatch(sub(listed, 1, AT_ONCE * 17), "%x+") do
					looked = looked + 1
					local b = read(number)
					if b and b.at == first and not is_over(b, early) then
						local at = b.state == HELD and min(b.ends, b.till) or b.till
						list(b, max(at, first + 1, early and final or 0))
						write(b)
					end
				end
				if later ~= "" then
					lists[first] = later
					break
				end
			end
			first = first + 1
		end
		if first > final then first = BIG end -- else the next number would make all idle seconds be looked at
		give_back()
	end

	-- Refunds what the reservation has above the costs of a settlement. asked_for are the limits of that.
	function all.refund_unused(asked_for)
		local b, to = read(said.number), {}
		if not b or b.state == DONE then return end
		for tag, cost in pairs(b.costs) do to[tag] = cost end
		for i, l in ipairs(asked_for) do
			if not l.keeps and sub(said.keep, i, i) ~= "1" then to[l.tag] = l.cost end
		end
		lower(b, to)
	end

	-- Returns what a reservation has of limits that are not asked for, as in booking.Amounts.
	local function others_of(b)
		local own, names, by_name, others = {}, {}, {}, {}
		for i = 1, n do own[limits[i].tag] = true end
		for tag, cost in pairs(b.costs) do
			if cost > 0 and not own[tag] then
				local name = 0
				for digit in gmatch(tag, ".") do name = (name * 36 + tonumber(digit, 36)) % 4294967296 end
				names[#names + 1], by_name[name] = name, cost
			end
		end
		table.sort(names)
		for i = 1, min(#names, MOST_OTHERS) do others[2 * i - 1], others[2 * i] = names[i], by_name[names[i]] end
		return others
	end

	-- Does what is said of a reservation, but for what has to be taken: the costs of the limits are that then.
	function all.say()
		local b = read(said.number)
		if b and is_over(b) then -- there was too much to look at
			give_back()
			b = nil
		end
		this, asked = b, {}
		for i = 1, n do asked[i] = limits[i].cost end
		local is_done = b and b.state == DONE
		if said.verb == "drop" then
			finish(read(said.try), said.try, DROPPED)
			booked = true
			for i = 1, n do limits[i].cost = 0 end
			if b and not is_done then
				b.tries = string.gsub(b.tries, said.try .. ",", "")
				if b.tries == "," then
					forget(b)
					over = {b}
					give_back()
				else
					local was = b.before
					if was and was["@" .. said.try] then -- the last attempt is undone
						lower(b, was)
						for tag in pairs(b.costs) do b.costs[tag] = was[tag] end
						b.state, b.ends, b.before = was["@state"], was["@ends"], nil
						if b.state == HELD and b.ends < b.at then list(b, b.ends) end
					end
					write(b)
				end
			end
		elseif not b and said.alias and read(said.alias) then
			said.aliased = true
			for i = 1, n do limits[i].cost = 0 end
		elseif is_done or said.verb == "ask" and read(said.try) then
			gone = not (is_done and said.verb == "ask" and said.state == DONE) -- else it was admitted before
			for i = 1, n do limits[i].cost = 0 end
		else
			if said.verb == "settle" then all.refund_unused(limits) end
			if b and said.alias and said.asks and said.life > 0 then said.has, said.others = asked, others_of(b) end
			for i = 1, n do
				local l, is = limits[i], b and b.costs[limits[i].tag] or 0
				-- A repeated reservation takes nothing, and a repeated check is not charged to limits that were added meanwhile.
				if b and said.alias and said.verb == "ask" and (said.life > 0 or is == 0) then l.cost, asked[i] = is, is end
				if b and said.verb == "settle" and (l.keeps or sub(said.keep, i, i) == "1") then l.cost = is end
				l.cost = max(l.cost - is, 0)
			end
			booked = true
			if said.verb == "settle" then finish(b, said.number, said.valid, said.is_check) end
		end
	end

	-- Remembers the number of a refund, and returns whether it is new.
	function all.is_first()
		local b = read(once.number)
		if b and not is_over(b) then return false end
		finish(nil, once.number, once.valid, true)
		booked = true
		return true
	end

	-- Notes what was asked for, and admitted.
	function all.keep()
		local b = this
		if said.state == DONE then return finish(b, said.number, said.valid, said.is_check) end
		if not b then
			if not spends then -- nothing is booked, as for a number that is not known
				booked = false
				return
			end
			b = {number = said.number, state = 0, till = 0, ends = 0, taken = now, tries = ",", costs = {}, raises = {}}
		elseif string.find(said.try, "[^0]") and not string.find(b.tries, said.try, 1, true) then
			b.before = {["@" .. said.try] = now, ["@state"] = b.state, ["@ends"] = b.ends}
			for tag, cost in pairs(b.costs) do b.before[tag] = cost end
		elseif spends then
			b.before = nil
		end
		if spends and now > (b.raises[#b.raises] or {at = b.taken}).at then
			if #b.raises == MOST_RAISES then table.remove(b.raises, 1) end
			local before = {}
			for tag, cost in pairs(b.costs) do before[tag] = cost end
			b.raises[#b.raises + 1] = {at = now, before = before}
		end
		b.state = max(b.state, said.state)
		b.ends = max(b.ends, ceil((now + said.life) / SECOND))
		b.till = max(b.till, ceil((now + said.valid) / SECOND) + SLACK)
		local try = #b.tries <= MOST_TRIES * 17 and said.try or "*"
		if not string.find(b.tries, said.try, 1, true) and not string.find(b.tries, try, 1, true) then
			b.tries = b.tries .. try .. ","
		end
		for i = 1, n do b.costs[limits[i].tag] = max(b.costs[limits[i].tag] or 0, asked[i]) end
		if not b.at then list(b, b.state == HELD and min(b.ends, b.till) or b.till) end
		write(b)
	end

	-- Appends the fields that have changed.
	function all.append(fresh)
		if not changed then return end
		for number, b in pairs(written) do fresh[#fresh + 1], fresh[#fresh + 2] = "b@" .. number, text_of(b) end
		for at, added in pairs(lists) do
			fresh[#fresh + 1], fresh[#fresh + 2] = "e@" .. at, (call("HMGET", KEYS[1], "e@" .. at)[1] or "") .. added
		end
		if first <= final then
			fresh[#fresh + 1], fresh[#fresh + 2] = "b@", format("%.0f %.0f %.0f", first, final, finished)
			if ids > 0 or stored[IDS] then fresh[#fresh + 1], fresh[#fresh + 2] = "i@", ids end
		else
			call("HDEL", KEYS[1], "b@", "i@")
			final = 0
		end
	end
	return all
end

local reserved = (said or once or first * SECOND <= now) and reservations()

-- What has expired, and what a settlement leaves, comes back under the stored limits before these are changed.
local function refund_before_change()
	local asked, asked_n = limits, n
	if not missing and count == n then
		texts = {}
		for i = 1, n do texts[i] = {tag = limits[i].tag, text = stored[i + 5]} end
	end
	local old = {}
	for i, e in ipairs(stored_limits()) do
		old[i], states[i] = load_stored(e.text, from)
		old[i].tag = e.tag
	end
	limits, n = old, #old
	inactive.tidy()
	reserved.look()
	if said and said.verb == "settle" then reserved.refund_unused(asked) end
	limits, n, from = asked, asked_n, now
	for i, e in ipairs(texts) do
		e.text = store(old[i], states[i])
		for j = 1, n do
			if limits[j].tag == e.tag then stored[j + 5] = e.text end
		end
	end
end

if checks and stored[1] and (missing or other or count ~= n) then
	if reserved then refund_before_change() end
	if missing or count ~= n then inactive.keep_removed() end
end
for i = 1, n do
	states[i] = inactive and checks and inactive.resume(limits[i], stored[i + 5]) or restore(limits[i], stored[i + 5], from)
	whole = whole and stored[i + 5] and not changed
end
if inactive then inactive.tidy() end
if not whole then past = nil end
if reserved then
	reserved.look()
	if said then reserved.say() end
end
if once and not reserved.is_first() then what = "look" end
local releases = what == "give" and hold > 0
if what == "refund" or releases then
	local costs = {}
	for i = 1, n do costs[i] = limits[i].cost end
	refund(releases and taken_at or now - taken_at, costs, not releases and taken_at > 0)
end

-- A hold or a booking ends the draining of a lowered bucket. If another key denies the request, the bucket drains again, as in
-- bucket.Group.ResumeDraining. d@ has the attempt, its instant, and the tag and the stored text of each such limit before it.
local attempt = hold > 0 and format("%.0f", taken_at or now) or said and (said.asks or said.verb == "drop") and said.try
local undo = stored[UNDO]
if undo and (releases or said and said.verb == "drop") and out == 0 and match(undo, "^%S+") == attempt then
	local since = tonumber(match(undo, "^%S+ (%S+)"))
	for i = 1, n do
		local l, of = limits[i], match(undo, ";" .. limits[i].tag .. "=([^;]*)")
		if of then
			local old, s = load_stored(of, now)
			if old.name == l.name and old.most == l.most and old.count / old.per > l.count / l.per then
				s.parts = (divide(s.parts, l.per, 0, old.per))
				l.kind.refill(s, l, since)
				if s.tokens == states[i].tokens and s.parts == states[i].parts then
					keep_stored(l, of)
					states[i], past = select(2, load_stored(of, since)), nil
				end
			end
		end
	end
	undo = nil
end
for i = 1, n do
	local l = limits[i]
	spends = spends or l.cost > 0
	if l.cost > 0 and not l.kind.fits(states[i], l, l.cost) then admits = 0 end
end
local forced = what == "debit" and not again or said and not said.asks -- it is taken whether it is there or not
if forced then admits = 1 end
local takes = forced or (what == "take" or said) and admits == 1
if takes and spends then undo = nil end
for i = 1, n do
	local l = limits[i]
	if l.lowered and takes and l.cost > 0 then
		local before = store(l, states[i])
		if end_draining(states[i], l) then
			past, undo = nil, attempt and (undo or format("%s %.0f ", attempt, now)) .. ";" .. l.tag .. "=" .. before
		end
	end
end
if past and (takes and (spends or not said) or what == "give") and not of_refunds.note(past, limits, states, out) then past = nil end

local most = 0 -- of the costs, if a limit flows
for i = 1, n do
	if limits[i].kind.flows then most = max(most, limits[i].cost) end
end
local reserves = said and said.verb == "ask" and admits == 1 and booked
if reserves then reserved.keep() end
if most > 0 and (reserves and said.state < DONE or takes and hold > 0) then -- refunds of it are exact if it is known what was free since now
	of_refunds = of_refunds or refunds()
	if not past then
		past, refunded = {}, 0
		of_refunds.note(past, limits, states, out)
	end
	refunded = max(refunded, reserves and now or now - PAST + hold)
end
local back -- the chunk that it comes back from
if what == "give" and chunk > 0 then
	local ends = end_of(taken_at, chunk)
	for i = 1, #chunks do
		local c = chunks[i]
		if c[1] == ends and ends > now and c[2] >= most then back = c end
	end
end

local reply = {forgotten and admits + 2 or admits, now}
local last = 0
local fresh = {"t@", format("%.0f", now)}
for i = 1, n do
	local l, s = limits[i], states[i]
	local kind = l.kind
	local told = kind.told and kind.told(s, l, l.cost) or kind.pack(s)
	if l.lowered then told[3], told[4] = l.count, l.per end
	local at = #reply + 1
	reply[at] = #told
	for j = 1, #told do reply[at + j] = told[j] end
	local taken = 0
	if forced and said and said.verb == "settle" then
		taken = min(l.cost, BIG - kind.used(s, l))
	elseif forced then
		taken = min(l.cost, kind.bottom(s, l))
	elseif takes then
		taken = l.cost
	elseif what == "give" and not releases and stored[i + 5] and (back or not kind.flows) then
		kind.give(s, l, l.cost, taken_at)
	end
	if taken > 0 then kind.take(s, l, taken) end
	if inactive and takes then inactive.charge(l.tag, l.cost, forced and not (said and said.verb == "settle")) end
	if inactive and what == "give" and not releases then inactive.refund(l.tag, l.cost, taken_at < now and taken_at or BIG) end
	last = max(last, kind.rest(s, l))
	fresh[#fresh + 1], fresh[#fresh + 2] = l.tag, store(l, s)
end
if back then
	back[2] = back[2] - most
elseif what == "take" and admits == 1 and chunk > 0 and most > 0 then
	local ends = end_of(now, chunk)
	local same
	for i = 1, #chunks do
		if chunks[i][1] == ends then same = chunks[i] end
	end
	if same then
		same[2] = same[2] + most
	else
		chunks[#chunks + 1] = {ends, most}
	end
end
if stored[3] or #chunks > 0 then
	local left = {}
	for _, c in ipairs(chunks) do
		if c[1] > now and c[2] > 0 then
			left[#left + 1], left[#left + 2] = c[1], c[2]
			last = max(last, c[1] - now)
		end
	end
	fresh[#fresh + 1], fresh[#fresh + 2] = "o@", text(left)
end
if past or stored[4] then
	fresh[#fresh + 1], fresh[#fresh + 2] = "r@", past and format("%.0f %.0f ", now, refunded) .. of_refunds.text(past, limits) or ""
end
if asker then
	if below > done then
		done = below
		local first, rest = match(list, "^ (%S+)( .*)$")
		while first and tonumber(first) <= done do
			list = rest
			first, rest = match(list, "^ (%S+)( .*)$")
		end
	end
	if takes then list = list .. op .. " " end
	fresh[#fresh + 1], fresh[#fresh + 2] = asker, format("%.0f %.0f", now, done) .. list
end
local of_reserved = {} -- is written in any case
if reserved then reserved.append(of_reserved) end
local needed = tonumber(stored[2] or "0")
local longer = max(needed, final * SECOND, what == "debit" and now + KNOWN or 0)
if longer > needed then fresh[#fresh + 1], fresh[#fresh + 2] = "u@", format("%.0f", longer) end
last = max(last, longer - now, inactive and inactive.rest() or 0)
local counted = (checks or not stored[1]) and n or missing and 0 or count -- 0 has the next check look for other limits
if counted ~= count then fresh[#fresh + 1], fresh[#fresh + 2] = "n@", counted end
if what == "take" and admits == 1 and spends or stored[1] and changed and checks or what == "debit" and spends and not again or
	(what == "give" or what == "refund") and stored[1] or came_back or booked and (once or admits == 1) then
	if last == 0 then
		call("DEL", KEYS[1])
	else
		if asker and stored[1] and not stored[n + 6] and finished < AT_ONCE then -- he is new: those that have gone are forgotten
			local all = call("HGETALL", KEYS[1])
			for i = 1, #all, 2 do
				if sub(all[i], 1, 1) == "@" and now - numbers(all[i + 1])[1] > GONE then call("HDEL", KEYS[1], all[i]) end
			end
		end
		for i = 1, #of_reserved do fresh[#fresh + 1] = of_reserved[i] end
		if inactive then inactive.write(fresh) end
		if undo then
			fresh[#fresh + 1], fresh[#fresh + 2] = "d@", undo
		elseif stored[UNDO] then
			call("HDEL", KEYS[1], "d@")
		end
		call("HSET", KEYS[1], unpack(fresh))
		if own then call("PEXPIRE", KEYS[1], format("%.0f", ceil(last / 1000) + 1)) end
	end
elseif #of_reserved > 0 then
	call("HSET", KEYS[1], unpack(of_reserved))
end
if gone then return {-3, now} end
if said and said.aliased then return {-4, now} end
if said then
	for i = 1, n do reply[#reply + 1] = limits[i].cost end
	for _, cost in ipairs(said.has or {}) do reply[#reply + 1] = cost end
	for _, v in ipairs(said.others or {}) do reply[#reply + 1] = v end
end
return reply
