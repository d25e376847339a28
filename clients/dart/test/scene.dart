/// A runner for tests, virtual time, and an edge that a test plays itself.
///
/// The package depends only on the SDK, so it cannot use `package:test`.
library;

import 'dart:async';
import 'dart:convert';

import 'package:skein_client/skein_client.dart';
import 'package:skein_client/src/client.dart';
import 'package:skein_client/src/transport.dart';

typedef Tests = Map<String, FutureOr<void> Function(Scene scene)>;

/// Runs the tests, and throws if one has failed.
Future<void> run(Tests tests) async {
  var failures = 0;
  for (final MapEntry(key: name, value: test) in tests.entries) {
    try {
      await Scene()._play(test);
      print('ok    $name');
    } on Object catch (error, stackTrace) {
      failures++;
      print('FAIL  $name\n$error\n$stackTrace');
    }
  }
  if (failures > 0) throw StateError('$failures tests have failed');
  print('${tests.length} passed');
}

/// Throws unless both values have the same JSON, or else the same text.
void expect(Object? actual, Object? wanted) {
  String text(Object? value) => jsonEncode(
    value,
    toEncodable: (other) => other is Iterable<Object?> ? [...other] : '$other',
  );
  if (text(actual) != text(wanted)) {
    throw StateError('got ${text(actual)}, want ${text(wanted)}');
  }
}

void expectThrows<T extends Object>(void Function() action) {
  try {
    action();
  } on T {
    return;
  }
  throw StateError('got no error, want $T');
}

/// Returns a list that receives the result of a send.
List<Object?> outcome(Future<Object?> response) {
  final result = <Object?>[];
  response
      .then(
        result.add,
        onError: (Object error) =>
            result.add(error is SendException ? error.reason : '$error'),
      )
      .ignore();
  return result;
}

String jwt(Map<String, Object?> claims) =>
    'e30.${base64Url.encode(utf8.encode(jsonEncode(claims))).replaceAll('=', '')}.x';

final class Scene {
  final sockets = <FakeSocket>[];
  final errors = <Object>[];
  final _clients = <SkeinClient>[];
  final _timers = <_Timer>[];
  var _now = Duration.zero;

  FakeSocket get socket => sockets.last;

  SkeinClient client({
    String? expectedUser,
    FutureOr<String> Function()? getToken,
    Store? store,
  }) {
    _clients.add(
      Client(
        Uri.parse('wss://example.com/socket/?app=1'),
        expectedUser: expectedUser,
        getToken: getToken,
        store: store,
        onError: (error, _) => errors.add(error),
        dial:
            (
              url, {
              required token,
              required onOpen,
              required onMessage,
              required onEnd,
            }) {
              sockets.add(FakeSocket(url, token, onOpen, onMessage, onEnd));
              return socket;
            },
      ),
    );
    return _clients.last;
  }

  /// Connects [client], and lets the edge admit it [as] a user.
  Future<SkeinClient> open(
    SkeinClient client, {
    String? user,
    String? as,
  }) async {
    client.connect(user: user);
    await settle();
    socket.open(as: as);
    await settle();
    return client;
  }

  /// Returns a channel that has joined `room` at the position `s:h:0`.
  Future<SkeinChannel> joined({Store? store, void Function()? onLoad}) async {
    final room = (await open(
      client(store: store),
    )).join('room', onLoad: onLoad, storeCursor: true);
    await accept();
    return room;
  }

  /// Replies to the latest join.
  Future<void> accept({String cursor = 's:h:0', bool recovered = true}) async {
    await settle();
    socket.reply('phx_join', {
      '_skein': {
        'cursor': cursor,
        'recovered': recovered,
        'connection': 'c${sockets.length}',
      },
    });
    await settle();
  }

  /// Waits until all microtasks have run.
  Future<void> settle() {
    final done = Completer<void>();
    Zone.root.createTimer(Duration.zero, done.complete);
    return done.future;
  }

  Future<void> elapse(num seconds) async {
    final end = _now + Duration(milliseconds: (1000 * seconds).round());
    while (true) {
      await settle();
      _timers
        ..removeWhere((timer) => !timer.isActive)
        ..sort((a, b) => a.due.compareTo(b.due));
      if (_timers.isEmpty || _timers.first.due > end) break;
      _now = _timers.first.due;
      _timers.first
        ..cancel()
        ..callback();
    }
    _now = end;
  }

  // An uncaught error fails the test, and so does a timer that survives a client.
  Future<void> _play(FutureOr<void> Function(Scene scene) test) {
    final done = Completer<void>();
    runZonedGuarded<void>(
      () async {
        await test(this);
        await [
          for (final client in _clients)
            client.close().onError<StoreException>((_, _) {}),
        ].wait;
        await settle();
        expect(_timers.where((timer) => timer.isActive).length, 0);
        if (!done.isCompleted) done.complete();
      },
      (error, stackTrace) => done.isCompleted
          ? Zone.root.handleUncaughtError(error, stackTrace)
          : done.completeError(error, stackTrace),
      zoneSpecification: ZoneSpecification(
        createTimer: (_, _, zone, delay, callback) {
          _timers.add(_Timer(_now + delay, zone.bindCallbackGuarded(callback)));
          return _timers.last;
        },
      ),
    );
    return done.future;
  }
}

final class _Timer implements Timer {
  _Timer(this.due, this.callback);

  final Duration due;
  final void Function() callback;

  @override
  bool isActive = true;

  @override
  int get tick => isActive ? 0 : 1;

  @override
  void cancel() => isActive = false;
}

final class FakeSocket implements Transport {
  FakeSocket(this.url, this.token, this.upgrade, this.deliver, this.end);

  final Uri url;
  final String? token;
  final void Function() upgrade;
  final void Function(Object message) deliver;
  final void Function(ConnectionException cause) end;
  final frames = <List<Object?>>[];
  bool isClosed = false;

  @override
  void send(String text) => frames.add(jsonDecode(text) as List<Object?>);

  @override
  void close() => isClosed = true;

  /// Admits the client [as] a user, by default the expected one or a guest.
  void open({String? as}) {
    upgrade();
    if (isClosed) return;
    deliver(
      jsonEncode([
        null,
        null,
        'phoenix',
        'skein:user',
        {'user': as ?? url.queryParameters['_skein_user'] ?? ''},
      ]),
    );
  }

  void refuse(String reason) {
    upgrade();
    final text = jsonEncode({'reason': reason, 'status': 401});
    end(ConnectionException(text, closeCode: 4403));
  }

  List<Object?> last(String event) =>
      frames.lastWhere((frame) => frame[3] == event);

  Iterable<Object?> payloads(String event) =>
      frames.where((frame) => frame[3] == event).map((frame) => frame[4]);

  /// Replies to the latest frame with this [event].
  void reply(String event, Object? response, {String status = 'ok'}) => deliver(
    jsonEncode([
      ...last(event).take(3),
      'phx_reply',
      {'status': status, 'response': response},
    ]),
  );

  void emit(String event, Object? payload, {Object? joinRef, String? ref}) =>
      deliver(jsonEncode([joinRef, ref, 'room', event, payload]));

  void publish(int offset, [Object? payload]) => emit(
    'message',
    payload ?? offset,
    ref: 's:h:${offset.toRadixString(36)}',
  );
}

final class MemoryStore implements Store {
  final values = <String, String?>{};

  /// Each write waits for this, and fails if it does.
  Future<void> Function() beforeWrite = () async {};

  /// Each read waits for this, and fails if it does.
  Future<void>? readable;

  bool has(String text) =>
      values.values.any((value) => value?.contains(text) ?? false);

  @override
  Future<String?> read(String key) async {
    await readable;
    return values[key];
  }

  @override
  Future<void> write(String key, String? value) async {
    await beforeWrite();
    values[key] = value;
  }
}
