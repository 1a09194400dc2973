#!/usr/bin/env escript
%% Fails in the way that its argument names. See record.py.
main(["runtime-clause"]) -> lists:nth(5, []);
main(["runtime-key"]) -> maps:get(term, maps:new());
main(["reported-match"]) -> ok = file:write_file("/dev/full", "entry");
main(["unfamiliar-error"]) -> error(two_leaders).
