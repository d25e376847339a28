# The queue and the signatures of the example need only the JSON library of Phoenix.
defmodule Phoenix do
  def json_library, do: JSON
end

{:__block__, _, modules} = Code.string_to_quoted!(File.read!("examples/phoenix/skein.ex"))

for {:defmodule, _, [{_, _, [:Skein, name]}, _]} = module <- modules,
    name in [:Signature, :Publisher],
    do: Code.eval_quoted(module)

{:ok, _} = Application.ensure_all_started([:inets, :ssl])
ExUnit.start(capture_log: true, assert_receive_timeout: 60_000, timeout: 180_000)

defmodule SkeinTest do
  use ExUnit.Case

  import ExUnit.CaptureLog

  alias Skein.{Publisher, Signature}

  @calls "tests/recipe/testdata/calls.json"
         |> File.read!()
         |> JSON.decode!()
         |> Enum.flat_map(& &1["calls"])
  @secret "whsec_" <> Base.encode64("the secret of the recorded calls")
  @other "whsec_" <> Base.encode64("another secret of enough bytes")
  @key "key-of-the-recorded-calls-0123456789"
  @not_published %{error: %{code: 503, message: "no", details: [%{reason: "NOT_PUBLISHED"}]}}
  @unavailable %{error: %{code: 503, message: "no"}}

  test "the recorded signatures are valid, but not for another body, secret or time" do
    signed = Enum.filter(@calls, & &1["headers"]["webhook-id"])
    assert signed != []
    keys = Signature.keys([@other, @secret])

    for %{"headers" => headers, "body" => body} <- signed do
      now = String.to_integer(headers["webhook-timestamp"])
      two = Map.update!(headers, "webhook-signature", &"v1,short #{&1}")
      assert Signature.valid?(keys, headers, body, now)
      assert Signature.valid?(keys, two, body, now)
      refute Signature.valid?(keys, headers, body <> " ", now)
      refute Signature.valid?(keys, headers, body, now + 301)
      refute Signature.valid?(keys, headers, body, now - 301)
      refute Signature.valid?(keys, %{}, body, now)
      refute Signature.valid?(Signature.keys([@other]), headers, body, now)
    end
  end

  test "missing and weak secrets are errors" do
    for secrets <- [[], [""], ["whsec_c2hvcnQ="], [nil]] do
      assert_raise ArgumentError, fn -> Signature.keys(secrets) end
    end
  end

  test "the publisher makes the recorded calls" do
    start([])
    :ok = Publisher.publish("product:1", "price", %{cents: 990})
    :ok = Publisher.publish("product:1", "picture", {:binary, "bytes"})
    :ok = Publisher.disconnect(%{user: "user_socket:ada"})
    assert [_, _, _] = calls = Enum.filter(@calls, &String.starts_with?(&1["path"], "/v1/"))

    for %{"path" => path, "headers" => %{"authorization" => key}} = call <- calls do
      assert_receive {:request, socket, ^path, %{Authorization: ^key}, body}
      assert body == JSON.decode!(call["body"])
      respond(socket, 200, call["response"])
    end
  end

  for {limit, value} <- [max_messages: 2, max_bytes: 100] do
    test "#{limit} bounds the queue, including the request in flight" do
      start([{unquote(limit), unquote(value)}])
      assert Enum.map(~w(a1 a2 a3), &publish/1) == [:ok, :ok, {:error, :queue_full}]
      confirm(~w(a1))
      socket = expect(~w(a2))
      assert publish("a4") == :ok
      respond(socket, 200, %{results: [%{}]})
      confirm(~w(a4))
    end
  end

  test "invalid messages do not enter the queue" do
    start([])
    large = %{text: String.duplicate("x", 6 * 1024 * 1024)}
    assert Publisher.publish("a", "e", large) == {:error, :message_too_large}
    assert Publisher.publish("a", "e", [1]) == {:error, :invalid_message}
    assert Publisher.publish("a", "e", ~D[2026-01-01]) == {:error, :invalid_message}
    assert Publisher.publish("a", "", %{}) == {:error, :invalid_message}
    :ok = publish("a1")
    confirm(~w(a1))
  end

  test "only messages that were certainly not published are repeated, in order" do
    start([])
    Enum.each(~w(a1 a2 b1 c1 a3), &publish/1)
    respond(expect(~w(a1)), 503, @not_published)
    confirm(~w(a1))

    log =
      capture_log(fn ->
        results = [@not_published, @unavailable, %{}]
        respond(expect(~w(a2 b1 c1)), 503, Map.put(@unavailable, :results, results))
        :gen_tcp.close(expect(~w(a2)))
        confirm(~w(a3))
      end)

    assert log =~ ~s(did not confirm {:publish, "b"})
    assert log =~ ~s(did not confirm {:publish, "a"})
  end

  test "a disconnect has three attempts" do
    start([])
    :ok = Publisher.disconnect(%{user: "ada"})
    :ok = publish("a1")

    for _ <- 1..3 do
      assert_receive {:request, socket, "/v1/disconnect", _, _}
      respond(socket, 503, @unavailable)
    end

    confirm(~w(a1))
  end

  test "the next router is used if one refuses connections" do
    {:ok, bound} = :socket.open(:inet, :stream)
    :ok = :socket.bind(bound, %{family: :inet, addr: :loopback, port: 0})
    {:ok, %{port: port}} = :socket.sockname(bound)
    start([], ["http://127.0.0.1:#{port}"])
    :ok = publish("a1")
    confirm(~w(a1))
  end

  test "a stop waits for the queue" do
    publisher = start([])
    Enum.each(~w(a1 a2), &publish/1)
    monitor = Process.monitor(publisher)
    :ok = :sys.terminate(publisher, :shutdown)
    confirm(~w(a1))
    confirm(~w(a2))
    assert_receive {:DOWN, ^monitor, _, _, :shutdown}
  end

  # The first letter of a name is the topic.
  defp publish(name), do: Publisher.publish(String.first(name), name, %{})

  defp expect(names) do
    assert_receive {:request, socket, "/v1/publish/batch", _, %{"messages" => messages}}
    assert Enum.map(messages, & &1["event"]) == names
    socket
  end

  defp confirm(names) do
    respond(expect(names), 200, %{results: Enum.map(names, fn _ -> %{} end)})
  end

  defp respond(socket, status, response) do
    body = JSON.encode!(response)
    head = "HTTP/1.1 #{status} X\r\nconnection: close\r\ncontent-length: #{byte_size(body)}"
    :ok = :gen_tcp.send(socket, [head, "\r\n\r\n", body])
    :gen_tcp.close(socket)
  end

  # Starts the publisher, and a router that passes each request to the test.
  defp start(options, urls \\ []) do
    {:ok, listener} =
      :gen_tcp.listen(0, [:binary, ip: :loopback, active: false, packet: :http_bin])

    {:ok, port} = :inet.port(listener)
    test = self()
    start_supervised!({Task, fn -> serve(listener, test) end})
    options = [api: urls ++ ["http://127.0.0.1:#{port}"], api_key: @key] ++ options
    start_supervised!({Publisher, options}, restart: :temporary)
  end

  defp serve(listener, test) do
    with {:ok, socket} <- :gen_tcp.accept(listener) do
      {:ok, {:http_request, :POST, {:abs_path, path}, _}} = :gen_tcp.recv(socket, 0)

      headers =
        Stream.repeatedly(fn -> :gen_tcp.recv(socket, 0) end)
        |> Enum.take_while(&(&1 != {:ok, :http_eoh}))
        |> Map.new(fn {:ok, {:http_header, _, name, _, value}} -> {name, value} end)

      :ok = :inet.setopts(socket, packet: :raw)
      {:ok, body} = :gen_tcp.recv(socket, String.to_integer(headers[:"Content-Length"]))
      send(test, {:request, socket, path, headers, JSON.decode!(body)})
      serve(listener, test)
    end
  end
end
