# Lets Skein serve the channels of a Phoenix application that only receive broadcasts.
# Copy this file to lib/. README.md explains the options.
#
#   Skein.Handler    runs connect/3 and join/3 of the application when Skein calls it
#   Skein.Signature  verifies these calls
#   Skein.PubSub     passes broadcasts and disconnects to the publisher
#   Skein.Publisher  sends them to Skein, in order and from a bounded queue

defmodule Skein.Handler do
  @moduledoc """
  A plug for the connect and join calls of Skein. It keeps no state: Skein stores the id and the
  assigns of each socket in encrypted form, so any instance and any later release can serve a join.
  """

  @behaviour Plug

  import Plug.Conn
  require Logger

  @type option :: {:endpoint, module()} | {:secrets, [String.t()]}
  @typep json :: %{optional(String.t()) => term()}

  @salt "skein socket"
  @max_body 16 * 1024 * 1024
  @process_callbacks ~w(handle_in handle_out handle_info handle_call handle_cast terminate)a

  @impl true
  @spec init([option()]) :: {module(), Skein.Signature.keys()}
  def init(options) do
    {Keyword.fetch!(options, :endpoint), Skein.Signature.keys(Keyword.fetch!(options, :secrets))}
  end

  @impl true
  @spec call(Plug.Conn.t(), {module(), Skein.Signature.keys()}) :: Plug.Conn.t()
  def call(conn, {endpoint, keys}) do
    with {:ok, body, conn} <- read_body(conn, length: @max_body),
         {true, conn} <- {Skein.Signature.valid?(keys, Map.new(conn.req_headers), body), conn} do
      task = Task.async(fn -> respond(List.last(conn.path_info), body, endpoint) end)
      {status, response} = Task.await(task, :infinity)
      conn |> put_resp_content_type("application/json") |> send_resp(status, response)
    else
      # Skein logs 400 as an error, and would treat 401 as a rejected user.
      {false, conn} -> send_resp(conn, 400, "invalid signature")
      {:more, _, conn} -> send_resp(conn, 413, "body too large")
      {:error, _} -> send_resp(conn, 400, "incomplete body")
    end
  end

  # This runs in its own process, so that nothing of one client remains for the next request.
  @spec respond(String.t() | nil, binary(), module()) :: {Plug.Conn.status(), iodata()}
  defp respond(call, body, endpoint) do
    json = Phoenix.json_library()

    case call do
      "connect" -> {200, body |> json.decode!() |> connect(endpoint) |> json.encode_to_iodata!()}
      "join" -> {200, body |> json.decode!() |> join(endpoint) |> json.encode_to_iodata!()}
      "leave" -> {200, "{}"}
      _ -> {404, "{}"}
    end
  catch
    kind, reason ->
      Logger.error(Exception.format(kind, reason, __STACKTRACE__))
      {500, "{}"}
  end

  @spec connect(json(), module()) :: map()
  defp connect(%{"info" => info}, endpoint) do
    {handler, options} = mount(endpoint, info["mount"])
    transport = if info["transport"] == "longpoll", do: :longpoll, else: :websocket
    config = transport_config(options, transport)
    conn = client_request(info)

    request = %{
      endpoint: endpoint,
      transport: transport,
      # Skein has negotiated the serializer already.
      options: Keyword.put(config, :serializer, [{Phoenix.Socket.V2.JSONSerializer, ">= 0.0.0"}]),
      params: conn.params,
      connect_info: connect_info(conn, info, endpoint, config)
    }

    case handler.connect(request) do
      {:ok, {_, socket}} ->
        state = {info["mount"], Map.take(socket, [:id, :assigns, :transport])}
        token = Phoenix.Token.encrypt(endpoint, @salt, state)
        # This raises if the assigns contain a function, which no join could restore.
        {:ok, _} = Phoenix.Token.decrypt(endpoint, @salt, token)
        %{user: socket.id, assigns: %{socket: token}}

      _ ->
        rejection("unauthorized")
    end
  end

  @spec mount(module(), String.t()) :: {module(), keyword()}
  defp mount(endpoint, path) do
    case List.keyfind(endpoint.__sockets__(), path, 0) do
      {_, handler, options} -> {handler, options}
      nil -> raise "#{inspect(endpoint)} has no socket at #{path}; give Skein the same path"
    end
  end

  # Skein decides which transports exist, so one that the endpoint lacks uses the other's options.
  @spec transport_config(keyword(), :websocket | :longpoll) :: keyword()
  defp transport_config(options, transport) do
    [options[transport], options[:websocket], options[:longpoll]]
    |> Enum.find([], &is_list/1)
    |> Keyword.put(:auth_token, options[:auth_token])
    |> Phoenix.Socket.Transport.load_config()
  end

  # Rebuilds the request of the client, so that Phoenix itself reads the session and checks CSRF.
  @spec client_request(json()) :: Plug.Conn.t()
  defp client_request(info) do
    if info["uri"] == "", do: raise("the call has no uri; add it to connect_info of Skein")
    uri = URI.parse(info["uri"])
    cookie = Enum.map_join(info["cookies"], "; ", fn {name, value} -> "#{name}=#{value}" end)
    lists = info["x_headers"] ++ info["trace_context_headers"] ++ info["sec_websocket_headers"]
    single = [{"user-agent", info["user_agent"]}, {"cookie", cookie}]

    fetch_query_params(%Plug.Conn{
      scheme: if(uri.scheme == "https", do: :https, else: :http),
      host: uri.host,
      port: uri.port,
      request_path: uri.path,
      query_string: uri.query || "",
      req_headers:
        Enum.map(lists, &{&1["name"], &1["value"]}) ++ Enum.reject(single, &(elem(&1, 1) == ""))
    })
  end

  @spec connect_info(Plug.Conn.t(), json(), module(), keyword()) :: map()
  defp connect_info(conn, info, endpoint, config) do
    keys =
      Enum.map(config[:connect_info], fn
        :auth_token ->
          {:auth_token, if(info["auth_token"] != "", do: info["auth_token"])}

        :peer_data ->
          {:ok, address} = :inet.parse_address(String.to_charlist(info["peer_address"]))
          {:peer_data, %{address: address, port: info["peer_port"], ssl_cert: nil}}

        key ->
          key
      end)

    Phoenix.Socket.Transport.connect_info(conn, endpoint, keys, config)
  end

  @spec join(json(), module()) :: map()
  defp join(%{"caller" => caller, "params" => params}, endpoint) do
    token = caller["assigns"]["socket"] || raise "the join has no socket; set connect: handler"

    case Phoenix.Token.decrypt(endpoint, @salt, token, max_age: :infinity) do
      {:ok, {path, fields}} ->
        {handler, _} = mount(endpoint, path)

        socket = %Phoenix.Socket{
          endpoint: endpoint,
          handler: handler,
          pubsub_server: endpoint.config(:pubsub_server),
          serializer: Phoenix.Socket.V2.JSONSerializer,
          topic: caller["topic"],
          join_ref: caller["join_ref"],
          channel_pid: self(),
          transport_pid: self()
        }

        join(handler.__channel__(socket.topic), params, struct!(socket, fields))

      {:error, _} ->
        # secret_key_base has changed, and only a new connection gets a new token. If the queue
        # is full, the next join tries again.
        _ = Skein.Publisher.disconnect(%{connection_id: caller["connection_id"]})
        rejection("unavailable")
    end
  end

  @spec join({module(), keyword()} | nil, term(), Phoenix.Socket.t()) :: map()
  defp join(nil, _params, _socket), do: rejection("unmatched topic")

  defp join({channel, options}, params, socket) do
    socket = Phoenix.Socket.assign(%{socket | channel: channel}, options[:assigns] || %{})
    callbacks = Keyword.take(channel.__info__(:functions), @process_callbacks)

    cond do
      callbacks != [] ->
        refuse(socket, "channel needs its process", "it defines #{inspect(callbacks)}")

      not Skein.PubSub.forwards?(socket.topic) ->
        refuse(socket, "topic not forwarded", "add the topic to :topics of Skein.PubSub")

      true ->
        case channel.join(socket.topic, params, socket) do
          {:ok, %Phoenix.Socket{}} -> admit(socket, %{})
          {:ok, reply, %Phoenix.Socket{}} -> admit(socket, reply)
          {:error, reply} -> Map.merge(rejection("unauthorized"), reply(reply))
        end
    end
  end

  # Subscriptions and presences of join/3 would end with this process, without any error.
  @spec admit(Phoenix.Socket.t(), Phoenix.Channel.payload()) :: map()
  defp admit(socket, reply) do
    {:links, links} = Process.info(self(), :links)
    local = Enum.filter(links, &(is_pid(&1) and node(&1) == node()))

    cond do
      Registry.keys(socket.pubsub_server, self()) != [] ->
        refuse(socket, "channel needs its process", "join/3 subscribes to a topic")

      Enum.any?(local, &match?({Phoenix.Tracker.Shard, _, _}, :proc_lib.initial_call(&1))) ->
        refuse(socket, "channel needs its process", "join/3 tracks a presence")

      true ->
        reply(reply)
    end
  end

  @spec reply(Phoenix.Channel.payload()) :: map()
  defp reply({:binary, bytes}), do: %{binary: Base.encode64(bytes)}
  defp reply(reply), do: %{reply: reply}

  @spec refuse(Phoenix.Socket.t(), String.t(), String.t()) :: map()
  defp refuse(%{channel: channel, topic: topic}, reason, cause) do
    Logger.error("Skein cannot serve #{inspect(topic)} of #{inspect(channel)}: #{cause}")
    rejection(reason)
  end

  @spec rejection(String.t()) :: map()
  defp rejection(reason), do: %{rejection: %{reason: reason}}
end

defmodule Skein.Signature do
  @moduledoc "Verifies the signatures of Standard Webhooks."

  @typedoc "A function hides the keys from logs."
  @opaque keys :: (-> [binary()])

  @tolerance_s 300

  @spec keys([String.t()]) :: keys()
  def keys(secrets) do
    keys = Enum.map(List.wrap(secrets), &decode/1)
    if keys == [], do: raise(ArgumentError, ":secrets is empty; add handler_secret of Skein")
    fn -> keys end
  end

  @spec valid?(keys(), %{optional(String.t()) => String.t()}, binary(), integer()) :: boolean()
  def valid?(keys, headers, body, now \\ System.os_time(:second)) do
    with %{"webhook-id" => id, "webhook-timestamp" => time, "webhook-signature" => list} <-
           headers,
         {seconds, ""} when abs(now - seconds) <= @tolerance_s <- Integer.parse(time) do
      Enum.any?(keys.(), fn key ->
        right = "v1," <> Base.encode64(:crypto.mac(:hmac, :sha256, key, [id, ?., time, ?., body]))

        Enum.any?(String.split(list), fn given ->
          byte_size(given) == byte_size(right) and :crypto.hash_equals(given, right)
        end)
      end)
    else
      _ -> false
    end
  end

  @spec decode(term()) :: binary()
  defp decode(secret) do
    with "whsec_" <> text <- secret,
         {:ok, key} when byte_size(key) >= 24 <- Base.decode64(text, padding: false) do
      key
    else
      _ -> raise ArgumentError, "a secret must be whsec_ and at least 24 bytes in base64"
    end
  end
end

defmodule Skein.PubSub do
  @moduledoc """
  An adapter for `Phoenix.PubSub` that works like the default one, and also passes broadcasts to
  Skein. Only the node that broadcasts calls its adapter, so Skein receives each message once.
  """

  @behaviour Phoenix.PubSub.Adapter

  alias Phoenix.PubSub.PG2
  alias Phoenix.Socket.Broadcast

  @impl true
  @spec child_spec(keyword()) :: Supervisor.child_spec()
  def child_spec(options) do
    {skein, options} = Keyword.pop!(options, :skein)
    {topics, publisher} = Keyword.pop!(skein, :topics)
    :persistent_term.put(__MODULE__, {Keyword.fetch!(options, :name), topics})
    children = [PG2.child_spec(options), Skein.Publisher.child_spec(publisher)]
    start = {Supervisor, :start_link, [children, [strategy: :one_for_one]]}
    %{id: __MODULE__, type: :supervisor, start: start}
  end

  @impl true
  defdelegate node_name(adapter), to: PG2

  @impl true
  defdelegate direct_broadcast(adapter, node, topic, message, dispatcher), to: PG2

  @impl true
  @spec broadcast(atom(), String.t(), term(), module()) :: :ok | {:error, term()}
  def broadcast(adapter, topic, %Broadcast{event: "disconnect"} = message, dispatcher) do
    result = with :ok <- Skein.Publisher.disconnect(%{user: topic}), do: forward(topic, message)

    # After an error, Phoenix skips its own sockets, but a logout must still close them.
    if result != :ok do
      {pubsub, _} = :persistent_term.get(__MODULE__)
      Phoenix.PubSub.local_broadcast(pubsub, topic, message, dispatcher)
    end

    with :ok <- PG2.broadcast(adapter, topic, message, dispatcher), do: result
  end

  def broadcast(adapter, topic, message, dispatcher) do
    with :ok <- forward(topic, message), do: PG2.broadcast(adapter, topic, message, dispatcher)
  end

  @doc "Reports whether Skein receives the broadcasts of a topic."
  @spec forwards?(String.t()) :: boolean()
  def forwards?(topic) do
    {_, patterns} = :persistent_term.get(__MODULE__, {nil, []})

    Enum.any?(patterns, fn pattern ->
      prefix = String.trim_trailing(pattern, "*")
      if prefix == pattern, do: topic == pattern, else: String.starts_with?(topic, prefix)
    end)
  end

  @spec forward(String.t(), term()) :: Skein.Publisher.result()
  defp forward(topic, %Broadcast{event: event, payload: payload}) do
    if forwards?(topic), do: Skein.Publisher.publish(topic, event, payload), else: :ok
  end

  defp forward(_topic, _message), do: :ok
end

defmodule Skein.Publisher do
  @moduledoc """
  Sends broadcasts and disconnects to the HTTP API of Skein, one request at a time. Callers never
  wait for the network. They receive an error while the queue is full.
  """

  use GenServer

  require Logger

  @type option ::
          {:api, [String.t()]}
          | {:api_key, String.t()}
          | {:max_messages, pos_integer()}
          | {:max_bytes, pos_integer()}
          | {:ssl, keyword()}
  @type result :: :ok | {:error, :queue_full | :message_too_large | :invalid_message}
  @typep item :: {:disconnect | {:publish, String.t()}, json :: binary()}
  @typep outcome :: :ok | {:not_sent | :unknown | :rejected, reason :: term()}

  # A batch ends at 1 MiB, so with its last message it is below the 8 MiB of a request.
  @batch_messages 1000
  @batch_bytes 1024 * 1024
  @message_bytes 6 * 1024 * 1024
  @drain_ms 10_000

  @spec publish(String.t(), String.t(), term()) :: result()
  def publish(topic, event, payload) do
    message = %{topic: topic, event: event}

    case payload do
      _ when byte_size(topic) not in 1..1024 or byte_size(event) not in 1..255 ->
        {:error, :invalid_message}

      {:binary, bytes} ->
        enqueue({:publish, topic}, Map.put(message, :binary, Base.encode64(bytes)))

      _ ->
        if object?(payload),
          do: enqueue({:publish, topic}, Map.put(message, :payload, payload)),
          else: {:error, :invalid_message}
    end
  end

  # A struct chooses its own JSON. That of a Date, for example, is a string.
  @spec object?(term()) :: boolean()
  defp object?(%_{} = struct) do
    match?("{" <> _, IO.iodata_to_binary(Phoenix.json_library().encode_to_iodata!(struct)))
  end

  defp object?(payload), do: is_map(payload)

  @spec disconnect(%{user: String.t()} | %{connection_id: String.t()}) :: result()
  def disconnect(target), do: enqueue(:disconnect, target)

  @spec enqueue(:disconnect | {:publish, String.t()}, map()) :: result()
  defp enqueue(kind, body) do
    case IO.iodata_to_binary(Phoenix.json_library().encode_to_iodata!(body)) do
      json when byte_size(json) > @message_bytes -> {:error, :message_too_large}
      json -> GenServer.call(__MODULE__, {kind, json}, :infinity)
    end
  end

  @spec child_spec([option()]) :: Supervisor.child_spec()
  def child_spec(options) do
    defaults = [max_messages: 10_000, max_bytes: 32 * 1024 * 1024]
    options = Keyword.validate!(options, [:api, :api_key, :ssl] ++ defaults)
    {key, config} = Map.pop!(Map.new(options), :api_key)
    urls = List.wrap(config[:api])

    if urls == [] or not Enum.all?(urls, &String.starts_with?(&1, ["http://", "https://"])) do
      raise ArgumentError, ":api is #{inspect(urls)}; list the URLs of the routers' HTTP API"
    end

    # The function hides the key from crash reports.
    config = Map.merge(config, %{api: urls, api_key: fn -> String.trim("#{key}") end})
    start = {GenServer, :start_link, [__MODULE__, config, [name: __MODULE__]]}
    %{id: __MODULE__, start: start, shutdown: @drain_ms + 1000}
  end

  @impl true
  def init(config) do
    Process.flag(:trap_exit, true)
    # count and bytes include the batch that the task is sending.
    {:ok,
     %{config: config, queue: :queue.new(), count: 0, bytes: 0, task: nil, batch: [], refused: 0}}
  end

  @impl true
  def handle_call({_, json} = item, _from, %{config: config} = state) do
    state_with_item = %{
      state
      | queue: :queue.in(item, state.queue),
        count: state.count + 1,
        bytes: state.bytes + byte_size(json)
    }

    if state_with_item.count > config.max_messages or state_with_item.bytes > config.max_bytes do
      if state.refused == 0, do: Logger.error("the queue for Skein is full, so broadcasts fail")
      {:reply, {:error, :queue_full}, %{state | refused: state.refused + 1}}
    else
      {:reply, :ok, send_next(state_with_item)}
    end
  end

  @impl true
  def handle_info({ref, urls}, %{task: %Task{ref: ref}} = state) do
    Process.demonitor(ref, [:flush])
    {:noreply, finish(state, {:ok, urls})}
  end

  def handle_info({:DOWN, ref, _, _, reason}, %{task: %Task{ref: ref}} = state) do
    {:noreply, finish(state, {:exit, reason})}
  end

  def handle_info({:EXIT, _task, _reason}, state), do: {:noreply, state}

  @impl true
  def terminate(_reason, state), do: drain(state, System.monotonic_time(:millisecond) + @drain_ms)

  @spec drain(map(), integer()) :: :ok
  defp drain(%{task: nil}, _deadline), do: :ok

  defp drain(state, deadline) do
    case Task.yield(state.task, max(deadline - System.monotonic_time(:millisecond), 0)) do
      nil -> Logger.error("#{state.count} messages for Skein are lost, because the node stops")
      result -> state |> finish(result) |> drain(deadline)
    end
  end

  @spec finish(map(), {:ok, [String.t()]} | {:exit, term()}) :: map()
  defp finish(state, {:exit, reason}) do
    Logger.error("#{length(state.batch)} messages for Skein may be lost: #{inspect(reason)}")
    finish(state, {:ok, state.config.api})
  end

  defp finish(%{batch: batch} = state, {:ok, urls}) do
    bytes = batch |> Enum.map(&byte_size(elem(&1, 1))) |> Enum.sum()
    state = %{state | task: nil, count: state.count - length(batch), bytes: state.bytes - bytes}
    send_next(put_in(state.config.api, urls))
  end

  @spec send_next(map()) :: map()
  defp send_next(%{count: 0, refused: refused} = state) do
    if refused > 0, do: Logger.warning("the queue for Skein is empty; it refused #{refused}")
    %{state | batch: [], refused: 0}
  end

  defp send_next(%{task: nil, config: config} = state) do
    {batch, queue} = take(state.queue, %{}, 0)
    %{state | queue: queue, batch: batch, task: Task.async(fn -> deliver(batch, config, 1) end)}
  end

  defp send_next(state), do: state

  # A batch has one message of each topic, so that repeating a part of it cannot change their order.
  @spec take(:queue.queue(item()), map(), non_neg_integer()) :: {[item()], :queue.queue(item())}
  defp take(queue, seen, bytes) do
    case :queue.out(queue) do
      {{:value, {:disconnect, _} = item}, rest} when seen == %{} ->
        {[item], rest}

      {{:value, {{:publish, topic}, json} = item}, rest}
      when not is_map_key(seen, topic) and map_size(seen) < @batch_messages and
             bytes < @batch_bytes ->
        {items, rest} = take(rest, Map.put(seen, topic, true), bytes + byte_size(json))
        {[item | items], rest}

      _ ->
        {[], queue}
    end
  end

  # Returns the URLs, beginning with the one to use next.
  @spec deliver([item()], map(), pos_integer()) :: [String.t()]
  defp deliver(batch, %{api: [url | others]} = config, tries) do
    outcomes = request(batch, url, config)
    failed = Enum.reject(Enum.zip(batch, outcomes), &(elem(&1, 1) == :ok))
    {again, lost} = Enum.split_with(failed, &repeat?(&1, tries))

    for {{kind, _}, outcome} <- lost do
      Logger.error("Skein did not confirm #{inspect(kind)}: #{inspect(outcome)}")
    end

    case again do
      [] ->
        if failed == [], do: config.api, else: others ++ [url]

      [{_, {_, reason}} | _] ->
        Logger.warning("a request to Skein at #{url} failed, trying again: #{inspect(reason)}")
        Process.sleep(min(50 * tries * tries, 2000))
        deliver(Enum.map(again, &elem(&1, 0)), %{config | api: others ++ [url]}, tries + 1)
    end
  end

  # Clients would receive a broadcast twice if its first attempt had arrived. A second disconnect
  # is harmless, but an unresponsive edge must not block the queue.
  @spec repeat?({item(), outcome()}, pos_integer()) :: boolean()
  defp repeat?({_, {:not_sent, _}}, _tries), do: true
  defp repeat?({{:disconnect, _}, {:unknown, _}}, tries), do: tries < 3
  defp repeat?(_, _tries), do: false

  @spec request([item()], String.t(), map()) :: [outcome()]
  defp request([{:disconnect, json}], url, config) do
    [with({:ok, _} <- post(url <> "/v1/disconnect", json, config), do: :ok)]
  end

  defp request(batch, url, config) do
    body = ~s({"messages":[#{Enum.map_join(batch, ",", &elem(&1, 1))}]})

    case post(url <> "/v1/publish/batch", body, config) do
      {:ok, %{"results" => results}} when length(results) == length(batch) ->
        Enum.map(results, &outcome/1)

      {:ok, other} ->
        Enum.map(batch, fn _ -> {:unknown, other} end)

      failure ->
        Enum.map(batch, fn _ -> failure end)
    end
  end

  @spec post(String.t(), binary(), map()) :: {:ok, map()} | outcome()
  defp post(url, body, config) do
    headers = [{~c"authorization", ~c"Bearer #{config.api_key.()}"}]
    request = {String.to_charlist(url), headers, ~c"application/json", body}
    options = [connect_timeout: 2000, timeout: 8000, autoredirect: false] ++ tls(url, config)

    case :httpc.request(:post, request, options, body_format: :binary) do
      {:ok, {{_, status, _}, _, text}} ->
        case {status, Phoenix.json_library().decode(text)} do
          {200, {:ok, %{} = response}} -> {:ok, response}
          {_, {:ok, %{"results" => _} = response}} -> {:ok, response}
          {_, {:ok, %{"error" => %{"code" => _}} = response}} -> outcome(response)
          _ -> {:unknown, {:status, status}}
        end

      {:error, {:failed_connect, _} = reason} ->
        {:not_sent, reason}

      {:error, reason} ->
        {:unknown, reason}
    end
  end

  @spec tls(String.t(), map()) :: keyword()
  defp tls("https:" <> _, config), do: [ssl: config[:ssl] || :httpc.ssl_verify_host_options(true)]
  defp tls(_url, _config), do: [ssl: []]

  @spec outcome(map()) :: outcome()
  defp outcome(%{"error" => %{"code" => code, "message" => message} = error}) do
    cond do
      Enum.any?(error["details"] || [], &(&1["reason"] == "NOT_PUBLISHED")) ->
        {:not_sent, message}

      # Another router may know the key already.
      code == 401 ->
        {:not_sent, message}

      code in 400..428 ->
        {:rejected, message}

      true ->
        {:unknown, message}
    end
  end

  defp outcome(result) do
    if result["warning"], do: Logger.warning("Skein warns: #{result["warning"]}")
    :ok
  end
end
