%% Serves this node's status on port 5673, as one line: the number of running nodes, the term, the last applied log
%% index, whether this node is the leader, and the number of messages. The server evaluates this file at startup.
%% If the queue does not exist, `missing` follows the first number.
%% `rabbitmqctl` reports the same, but takes a second of CPU time per call.

Queue = rabbit_misc:r(<<"/">>, queue, <<"rashomon">>).

Quorum = fun(Name) ->
    Count = fun rabbit_fifo:query_messages_total/1,
    {ok, {{Index, Term}, Messages}, {_, Leader}} = ra:local_query({Name, node()}, Count, 1000),
    [Term, Index, Leader == node(), Messages]
end.

%% A classic queue has no log, and its home node is the leader. Without the policy it has no mirrors, and is not reported.
Classic = fun(Found) ->
    <<"all">> = rabbit_policy:name(Found),
    [{messages, Messages}] = rabbit_amqqueue:info(Found, [messages]),
    [0, 0, node(amqqueue:get_pid(Found)) == node(), Messages]
end.

QueueStatus = fun() ->
    {ok, Found} = rabbit_amqqueue:lookup(Queue),
    case amqqueue:get_type(Found) of
        rabbit_quorum_queue -> Quorum(element(1, amqqueue:get_pid(Found)));
        _ -> Classic(Found)
    end
end.

Serve = fun Serve(Listener) ->
    {ok, Socket} = gen_tcp:accept(Listener),
    spawn(fun() ->
        Running = length(rabbit_nodes:all_running()),
        %% There may be no queue yet, or no reachable majority.
        Status = try QueueStatus() catch error:{badmatch, {error, not_found}} -> [missing]; _:_ -> [] end,
        gen_tcp:send(Socket, lists:join(" ", [io_lib:format("~p", [It]) || It <- [Running | Status]])),
        gen_tcp:close(Socket)
    end),
    Serve(Listener)
end.

spawn(fun() ->
    {ok, Listener} = gen_tcp:listen(5673, [{reuseaddr, true}]),
    Serve(Listener)
end).
