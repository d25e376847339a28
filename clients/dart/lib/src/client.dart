import 'dart:async';
import 'dart:developer';

import 'archive.dart';
import 'channel.dart';
import 'connection.dart';
import 'exceptions.dart';
import 'frame.dart';
import 'index.dart';
import 'outbox.dart';
import 'outgoing.dart';
import 'platform/platform.dart';
import 'screen.dart';
import 'states.dart';
import 'store.dart';
import 'tokens.dart';
import 'transport.dart';
import 'users.dart';

/// A connection to Skein that stays open, and its channels.
///
/// ```dart
/// final client = SkeinClient(url, expectedUser: 'ada');
/// client.connect();
/// final room = client.join('room:1', onLoad: loadMessages);
/// room.messages.listen(show);
/// await room.send('message', {'text': 'Hello'});
/// ```
abstract interface class SkeinClient {
  /// Creates a client for a [url] such as `wss://example.com/socket`.
  ///
  /// Give the [expectedUser] as the server names it, and create a new client at
  /// each login. The client then never sends, shows or deletes anything of
  /// another user, and sends its stored messages without a [join].
  ///
  /// The client calls [getToken] whenever it needs a new token. A call that
  /// throws, or that takes more than 10 seconds, is repeated after a pause.
  /// The connect handler receives the [params]. With a [store], unsent messages
  /// survive the end of the app, and so do the cursors that you store.
  ///
  /// A connection is replaced if nothing arrives for one [heartbeatInterval]
  /// after a heartbeat. [onError] receives the errors that the client recovers
  /// from: those of connections, of the store, and of the app's callbacks, and
  /// a [RetryException] for a message that keeps failing. By default, they go
  /// to the [log] of `dart:developer`.
  factory SkeinClient(
    Uri url, {
    String? expectedUser,
    FutureOr<String> Function()? getToken,
    Map<String, String> params,
    Store? store,
    Duration heartbeatInterval,
    void Function(Object error, StackTrace stackTrace)? onError,
  }) = Client;

  /// The current state.
  ClientState get state;

  /// The changes of [state], as a broadcast stream.
  Stream<ClientState> get states;

  /// Connects, and reconnects until [disconnect] or [close].
  ///
  /// A client without `expectedUser` follows whoever is logged in. When the
  /// server names another user, or this call another [user], unsent messages
  /// fail. A client with `expectedUser` takes over the stored messages that
  /// such a client has left under the name [user].
  void connect({String? user});

  /// Closes the connection, and drops the token.
  ///
  /// Channels and unsent messages stay, and continue after the next [connect].
  void disconnect();

  /// Reports that the device has a network again, or another one.
  ///
  /// The client skips its pause before the next connection. If it is connected,
  /// it reconnects unless the server responds within 10 seconds.
  void networkAvailable();

  /// Gets a new token for all channels, because the user's rights have changed.
  ///
  /// Returns `false` if `getToken` has failed, or the client is disconnected.
  Future<bool> refreshToken();

  /// Joins [topic] with [params], as soon as there is a connection.
  ///
  /// [onLoad] is called whenever the app must load its state from its backend:
  /// after the first join, and after messages were lost. It is repeated until
  /// it succeeds. Messages wait for it. The load can contain them too, so merge
  /// by id. Without [onLoad], lost messages cause a `GapException` in `onError`.
  ///
  /// A channel with a cursor continues there, and calls [onLoad] only if
  /// messages were lost. The cursor is [since], or else with [storeCursor] the
  /// one in the store. Set that only if the app stores the topic's state too.
  ///
  /// [onRestore] receives the user's unsent messages from before this call, once
  /// the user is known. Without it, errors of stored messages go to `onError`.
  ///
  /// A further call for a topic shares the join and the [params] of the first
  /// one, and always calls its own [onLoad].
  SkeinChannel join(
    String topic, {
    Map<String, Object?> params = const {},
    FutureOr<void> Function()? onLoad,
    void Function(Outgoing message)? onRestore,
    bool storeCursor = false,
    String? since,
  });

  /// Disconnects, closes all channels, and waits up to 10 s for the store.
  ///
  /// Unsent messages that stay in the store fail with `client closed`, and the
  /// next client sends them. The others fail with `channel closed`. You can
  /// create the next client at once, because it waits for the last writes. This
  /// client cannot be used afterwards.
  ///
  /// Fails with a [StoreException] if the store has failed to save or remove an
  /// unsent message. The client is closed all the same.
  Future<void> close();
}

/// The way to tell a refused login from a missing network.
// It is no member, so that classes which implement the interface stay complete.
extension Refusals on SkeinClient {
  /// Why the server has refused the latest attempt to connect, if it has.
  ///
  /// This is `another user`, or else says why the user counts as logged out.
  /// It changes only together with [state].
  String? get refusal => switch (this) {
    Client(:final connection) => connection.refusal,
    _ => null,
  };
}

/// Owns what the channels of a client share.
final class Client implements SkeinClient {
  Client(
    Uri url, {
    String? expectedUser,
    FutureOr<String> Function()? getToken,
    Map<String, String> params = const {},
    Store? store,
    Duration heartbeatInterval = const Duration(seconds: 30),
    void Function(Object error, StackTrace stackTrace)? onError,
    Dial dial = PlatformTransport.new,
  }) : _onError = onError ?? _log {
    if (heartbeatInterval <= Duration.zero) {
      throw ArgumentError.value(
        heartbeatInterval,
        'heartbeatInterval',
        'Must be positive',
      );
    }
    checkJson(expectedUser, 'expectedUser');
    this.store = JsonStore(store, report);
    users = Users(
      this.store,
      expected: expectedUser,
      hasTokens: getToken != null,
    );
    index = expectedUser == null ? null : Index(this.store, users.prefix);
    connection = Connection(
      _endpoint(url, {...params, '_skein_user': ?expectedUser}),
      dial: dial,
      tokens: getToken == null
          ? null
          : Tokens(getToken, onToken: _tokenArrived, onError: report),
      heartbeatInterval: heartbeatInterval,
      admit: _admit,
      isBehind: () => channels.values.any((channel) => channel.isBehind),
      onRefused: (reason) => users.current.guess.refused(reason),
      onState: _stateChanged,
      onFrame: (frame) => channels[frame.topic]?.receive(frame),
      onLost: () {
        for (final channel in channels.values) {
          channel.outbox.joinFailed('connection lost');
        }
      },
      onTooLarge: (source) {
        if (source is QueuedMessage) sizeGuard.blame(source);
      },
      onError: report,
    );
  }

  late final Connection connection;
  late final JsonStore store;
  late final Users users;
  late final Index? index;
  final sizeGuard = SizeGuard();
  final channels = <String, Channel>{};

  /// Those whose last removals were still due when their channel closed.
  final closedArchives = <Archive>[];

  final void Function(Object error, StackTrace stackTrace) _onError;
  final _states = StreamController<ClientState>.broadcast();
  Future<void>? _closing;

  bool get isClosed => _closing != null;

  @override
  ClientState get state => connection.state;

  @override
  Stream<ClientState> get states => _states.stream;

  @override
  void connect({String? user}) {
    _checkNotClosed();
    users.formerName ??= user;
    final continues =
        user == null || user == users.current.name || users.expected != null;
    if (state != ClientState.closed && continues) return;
    disconnect();
    users.begin(user);
    _userLearned();
    connection.start();
  }

  @override
  void disconnect() {
    users.end();
    connection
      ..stop()
      ..tokens?.forget();
  }

  @override
  void networkAvailable() => connection.networkAvailable();

  @override
  Future<bool> refreshToken() async {
    final tokens =
        connection.tokens ?? (throw StateError('The client has no getToken'));
    await tokens.pending; // It may have begun before the rights have changed.
    if (state == ClientState.closed || !await tokens.renew()) return false;
    for (final channel in channels.values) {
      channel.tokenRefreshed();
    }
    return true;
  }

  @override
  SkeinChannel join(
    String topic, {
    Map<String, Object?> params = const {},
    FutureOr<void> Function()? onLoad,
    void Function(Outgoing message)? onRestore,
    bool storeCursor = false,
    String? since,
  }) {
    _checkNotClosed();
    checkJson(topic, 'topic');
    checkJson(since, 'since');
    final json = encodePayload(params);
    final channel = channels[topic] ??= Channel(this, topic, json);
    final screen = Screen(
      this,
      channel,
      storeCursor: storeCursor,
      onLoad: onLoad,
      onRestore: onRestore,
    );
    channel.add(screen, params: json, since: since);
    return screen;
  }

  @override
  Future<void> close() => _closing ??= _close()..ignore();

  /// Passes an error to the app later, so that the caller's state stays intact.
  void report(Object error, StackTrace stackTrace) => Future.microtask(
    () => _onError(error, stackTrace),
  ).then((_) {}, onError: _log).ignore();

  /// Follows a channel that has another user than at its last join.
  void channelUserChanged() {
    // On other connections, that is only a name which a join handler gives.
    if (users.expected != null || !users.current.isGuest) return;
    users.replace(connection.tokens?.current);
    connection.restart();
    _userLearned();
  }

  Future<void> _close() async {
    final ending = [...channels.values];
    await store.close(after: _suspend());
    final isStale = closedArchives.any((archive) => archive.isStale);
    final areStored = [for (final channel in ending) channel.endSuspended()];
    if (!isStale && !areStored.contains(false)) return;
    throw StoreException(
      StateError('The store has failed to save or remove an unsent message'),
    );
  }

  Future<void> _suspend() async {
    disconnect();
    await [for (final channel in channels.values) channel.restored].wait;
    for (final channel in [...channels.values]) {
      channel.suspend();
    }
    _states.close().ignore();
  }

  void _checkNotClosed() {
    if (isClosed) throw StateError('The client is closed');
  }

  void _stateChanged(ClientState state) {
    _states.add(state);
    for (final channel in channels.values) {
      if (state == ClientState.open) {
        channel.join();
      } else {
        channel.connectionEnded();
      }
    }
    if (connection.isOpen) unawaited(_sendStored());
    final isOffline =
        state == ClientState.waiting && connection.refusal == null;
    if (isOffline && !users.current.isAdmitted && !users.current.wasOffline) {
      users.current.wasOffline = true;
      _userLearned();
    }
  }

  Future<void> _sendStored() async {
    await index?.read();
    if (!connection.isOpen) return;
    index?.topics.forEach((topic, params) {
      channels[topic] ??= Channel(this, topic, params);
    });
  }

  void _admit(String user, Token? token) {
    users.admit(user, token);
    _userLearned();
  }

  void _tokenArrived(Token token) {
    if (!users.learnFrom(token)) connection.restart();
    _userLearned();
  }

  void _userLearned() {
    for (final channel in channels.values) {
      channel.userLearned();
    }
  }

  static Uri _endpoint(Uri url, Map<String, String> params) {
    if (!(url.isScheme('ws') || url.isScheme('wss')) ||
        url.host.isEmpty ||
        url.hasFragment) {
      // The URL can contain a token or a password.
      throw ArgumentError('Must look like wss://example.com/socket', 'url');
    }
    return url.replace(
      pathSegments: [
        ...url.pathSegments.where((segment) => segment.isNotEmpty),
        'websocket',
      ],
      queryParameters: {
        ...url.queryParametersAll,
        ...params,
        'vsn': '2.0.0',
        '_skein_wait': '1',
        '_skein_identify': '1',
      },
    );
  }

  static void _log(Object error, StackTrace stackTrace) =>
      log('$error', name: 'skein', level: 900, stackTrace: stackTrace);
}
