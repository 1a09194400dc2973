%% Reads the name of an administrative action from port 5674, performs it, and responds with `ok` or an error.
%% This file is evaluated after `status.erl`, which binds `Queue`.

Member = fun() ->
    {ok, Found} = rabbit_amqqueue:lookup(Queue),
    amqqueue:get_pid(Found)
end.

Perform = fun
    ("checkpoint\n") ->
        [{_, {ok}}] = rabbit_quorum_queue:force_checkpoint(<<"^/$">>, <<"^rashomon$">>),
        ok;
    ("roll-wal\n") ->
        ra_log_wal:force_roll_over(ra_log_wal);
    ("transfer-leader\n") ->
        {Name, _} = Leader = Member(),
        ra:transfer_leadership(Leader, {Name, node()});
    ("change-policy\n") ->
        Limit = integer_to_binary(1000000000 + rand:uniform(1000)),
        Definition = <<"{\"max-length\":", Limit/binary, "}">>,
        rabbit_policy:parse_set(<<"/">>, <<"limit">>, <<".*">>, Definition, <<"0">>, <<"queues">>, <<"rashomon">>)
end.

Administer = fun Administer(Listener) ->
    {ok, Socket} = gen_tcp:accept(Listener),
    spawn(fun() ->
        Result = try {ok, Action} = gen_tcp:recv(Socket, 0, 10000), Perform(Action) catch _:Error -> Error end,
        gen_tcp:send(Socket, io_lib:format("~0P", [Result, 12])),
        gen_tcp:close(Socket)
    end),
    Administer(Listener)
end.

spawn(fun() ->
    {ok, Listener} = gen_tcp:listen(5674, [{reuseaddr, true}, {active, false}, {packet, line}]),
    Administer(Listener)
end).
